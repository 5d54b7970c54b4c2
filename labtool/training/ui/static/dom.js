// Builds elements. Strings always become text nodes, so cluster data is never parsed as HTML.
import { t } from "./i18n.js";

const present = (children) => children.flat(Infinity).filter((child) => child || child === 0);

/** h("button.primary", { onclick }, "Run"); the properties are optional. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag);
  const properties = children[0]?.constructor === Object ? children.shift() : {};
  element.classList.add(...classes.filter(Boolean));
  element.append(...present(children));
  return Object.assign(element, properties);
}

/** Removes the elements that navigate or load by themselves. In a class, content may come from an untrusted host. */
export function passive(root) {
  for (const element of root.querySelectorAll("meta, base, link, script, iframe, frame, object, embed")) element.remove();
  return root;
}

/** Replaces the children, and moves the keyboard focus to the equivalent new element. */
export function fill(parent, ...children) {
  const focused = parent.contains(document.activeElement) && document.activeElement;
  const key = (element) => element.dataset.id ?? element.textContent;
  parent.replaceChildren(...present(children));
  if (!focused) return;
  const candidates = [...parent.querySelectorAll(focused.localName)];
  candidates.find((element) => key(element) === key(focused))?.focus({ preventScroll: true });
}

export const button = (label, onclick, style = "", more = {}) =>
  h(`button.${style}`, { type: "button", onclick, ...more }, label);
export const badge = (text, tone = "") => text && h(`span.badge.${tone}`, text);
export const field = (label, control) => h("label.field", h("span", label), control);
export const option = (value, label = value) => h("option", { value }, label);
export const spinner = () => h("span.spinner");
export const loading = (text) => h("div.loading", { role: "status" }, spinner(), text ?? t("Loading…"));
export const failure = (error) => h("div.notice.bad", { role: "alert" }, error.message ?? error);
export const empty = (title, text, action) => h("div.empty", h("h2", title), h("p", text), action);
export const section = (title, items) => items.length > 0 && h("section", h("h3", title), items);
export const withCode = (text) => text.split("`").map((part, index) => (index % 2 ? h("code", part) : part));
export const closeButton = (onclick) => button("×", onclick, "quiet.close", { ariaLabel: t("Close") });

/** A row of buttons of which one is pressed. */
export function segmented(labels, current, onchange) {
  const group = h("div.segmented", { role: "group" });
  for (const [value, label] of Object.entries(labels)) {
    const choose = ({ target }) => {
      for (const other of group.children) other.ariaPressed = other === target;
      onchange(value);
    };
    group.append(button(label, choose, "", { ariaPressed: value === current }));
  }
  return group;
}

/** Tabs whose content is loaded on each click: { label: async () => element }. */
export function tabs(pages) {
  const body = h("div.tab-body");
  let latest;
  async function show(label) {
    fill(body, loading());
    const request = (latest = pages[label]().catch(failure));
    const content = await request;
    if (request !== latest) return;
    fill(body, content);
    if (content.matches?.(".log")) content.scrollTop = content.scrollHeight;
  }
  const labels = Object.keys(pages);
  show(labels[0]);
  return [segmented(Object.fromEntries(labels.map((label) => [label, label])), labels[0], show), body];
}

export const logText = ({ text }) => h("pre.code.log", { tabIndex: 0 }, text);

/** YAML or a configuration file, with its keys and comments highlighted. */
export function sourceText({ text }) {
  const lines = text.split("\n").map((line) => {
    if (line.trimStart().startsWith("#")) return [h("span.muted", line), "\n"];
    const [key = ""] = line.match(/^ *(- )?[\w./-]+(?=:( |$)|=)/) ?? [];
    return [h("span.key", key), `${line.slice(key.length)}\n`];
  });
  const block = h("pre.code", { tabIndex: 0 });
  for (const line of lines) block.append(...line);
  return block;
}

export function toast(text, ms = 1500) {
  const message = h("span", text);
  fill(document.getElementById("toast"), message);
  setTimeout(() => message.remove(), ms);
}

export const copy = (text) => navigator.clipboard.writeText(text).then(() => toast(t("Copied")));
export const copyable = (text) => button(text, () => copy(text), "copy", { title: t("Click to copy") });

export function saveFile(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  URL.revokeObjectURL(href);
}

export const saveButton = (name, text) => button(t("Save {name}", { name }), () => saveFile(name, text));

const root = document.documentElement;
const reportSources = new WeakMap();

/** A report follows the system's theme, which may differ from the one chosen for the page. */
function drawReport(frame) {
  const { theme } = root.dataset;
  frame.srcdoc = reportSources
    .get(frame)
    .replace("@media (prefers-color-scheme: dark)", theme === "dark" ? "@media all" : "@media not all")
    .replace("</style>", `:root { color-scheme: ${theme}; }</style>`);
}

/** An HTML report, in a frame that can neither run scripts nor reach this page. */
export function reportFrame(html) {
  const frame = h("iframe.report", { sandbox: "", title: t("Report") });
  // Without this, links to the report's own sections would resolve against the page's URL.
  reportSources.set(frame, html.replaceAll('href="#', 'href="about:srcdoc#'));
  drawReport(frame);
  return frame;
}

export function restoreTheme() {
  root.dataset.theme = localStorage.theme ?? (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light");
}

export function themeButton() {
  function toggle() {
    localStorage.theme = root.dataset.theme = root.dataset.theme === "dark" ? "light" : "dark";
    document.querySelectorAll("iframe.report").forEach(drawReport);
  }
  return button("", toggle, "quiet.theme", { ariaLabel: t("Switch theme"), title: t("Switch theme") });
}
