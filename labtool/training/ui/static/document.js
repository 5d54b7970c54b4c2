// Draws a page of a course from the tree that labtool/training/ui/document.py has sanitized.
import { button, copy, h, passive } from "./dom.js";
import { t } from "./i18n.js";

const NEW_TAB = { target: "_blank", rel: "noopener noreferrer" };

/** The actions are run(snippet) and openPort(target); a null target asks the user for one. */
export function documentView({ content, removed }, actions) {
  function draw(node) {
    if (typeof node === "string") return node;
    if (node.snippet) return snippet(node.snippet, actions.run);
    if ("image" in node) return image(node);
    const children = node.children.map(draw);
    if ("port" in node) return portLink(node.port, children, actions.openPort);
    const element = document.createElement(node.tag);
    for (const child of children) element.append(child);
    for (const [name, value] of Object.entries(node.attributes)) element.setAttribute(name, value);
    return node.tag === "a" ? Object.assign(element, NEW_TAB, { title: element.href }) : element;
  }

  const page = h("div.document");
  for (const node of content) page.append(draw(node));
  return [passive(page), removed.length > 0 && h("div.notice.warn", t("For security, these HTML elements were removed: {tags}", { tags: removed.join(", ") }))];
}

/** A click on a control must not also follow a link or fold a hint that contains it. */
const only = (action) => (event) => {
  event.preventDefault();
  event.stopPropagation();
  action();
};

function snippet(code, run) {
  const { text, action, interrupt } = code;
  const runTitle = interrupt ? t("Press Ctrl-C and run in the terminal") : t("Run in the terminal");
  const warning = action === "unsafe" && t("This code contains invisible characters, so it cannot be run or copied with a click.");
  if (!code.block) {
    if (action === "run") return button(text, only(() => run(code)), "copy.run", { title: runTitle });
    if (action === "copy") return button(text, only(() => copy(text)), "copy", { title: t("Click to copy") });
    return h(warning ? "code.warn" : "code", { title: warning || "" }, text);
  }
  const highlighted = new Set(code.highlight);
  const lines = h("pre");
  // A browser would otherwise wrap a line inside an option or a name, after a hyphen.
  const words = (line) => line.split(/((?<= )[^\s-]{0,100}-\S{1,200})/).map((part, index) => (index % 2 ? h("span.word", part) : part));
  text.split("\n").forEach((line, index) => lines.append(h(highlighted.has(index + 1) ? "mark" : "span", words(line), "\n")));
  const start = () => (lines.parentElement.classList.add("ran"), run(code));
  const tools = [
    ["run", "copy"].includes(action) && button(t("Copy"), only(() => copy(text)), "small.quiet"),
    action === "run" && button(interrupt ? t("Interrupt and run") : t("Run"), only(start), "small.run", { title: runTitle }),
  ];
  return h("div.snippet", lines, h("div.row", warning && h("small.grow", warning), tools));
}

function image({ image: path, source, alt, width, height }) {
  const omitted = h("span.omitted", t("Image not shown: {name}", { name: alt || source }));
  omitted.title = `${t("Only images in the course's directory are shown.")} ${source}`;
  if (!path) return omitted;
  const element = h("img", { src: `image?${new URLSearchParams({ path })}`, alt, onerror: () => element.replaceWith(omitted) });
  if (width) element.style.width = `${width}px`;
  else if (height) element.style.height = `${height}px`;
  return element;
}

function portLink(target, children, open) {
  const title = target ? t("Open port {port} of {node}", target) : t("Open a port");
  return button(children.length ? children : title, only(() => open(target)), "text.port", { title });
}
