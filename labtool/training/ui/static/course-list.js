// The scenarios of a course in Killercoda's format, and the question before one of them starts.
import { get } from "./api.js";
import { badge, button, failure, fill, h, loading, section } from "./dom.js";
import { t } from "./i18n.js";

const GAPS = {
  lab: () => t("Lab configuration"),
  "node names": () => t("Node names"),
  images: () => t("Container images"),
  downloads: () => t("Downloads"),
  programs: () => t("Programs"),
  "fixed addresses": () => t("Fixed addresses"),
};

/** It stays empty if the server has no course. `others` is hidden while the question is shown. */
export function courseList(run, others) {
  const element = h("div.stack.course-list");
  const list = h("div.stack");
  const search = h("input", { type: "search", placeholder: t("Filter"), ariaLabel: t("Filter the course"), oninput: draw });
  let course;

  const item = (entry) =>
    h(
      "div.row.item",
      h("div.grow", entry.title, entry.error ? h("small.bad", entry.error) : h("small", [entry.description, t("Steps: {steps}", entry)].filter(Boolean).join(" · "))),
      entry.solved && badge(t("Solved"), "good"),
      !entry.error && button(t("Start"), () => ask(entry), "small", { ariaLabel: `${t("Start")}: ${entry.title}` }),
    );

  function draw() {
    const wanted = search.value.trim().toLowerCase();
    const matches = course.entries.filter((entry) => `${entry.path} ${entry.title} ${entry.description}`.toLowerCase().includes(wanted));
    const groups = [...Map.groupBy(matches, ({ path }) => path.split("/").slice(0, -1).join(" / "))];
    fill(list, matches.length ? groups.map(([name, own]) => h("section", name && h("h3", name), own.map(item))) : h("p.muted", t("No scenarios found")));
  }

  function showList() {
    others.hidden = false;
    if (!course.entries.length) return;
    fill(element, h("div.row", h("h2.grow", t("Course: {name}", course)), search), list);
    draw();
  }

  async function ask(entry) {
    const body = h("div.stack", loading(t("Comparing the scenario with the lab…")));
    const back = button(t("Back"), showList);
    others.hidden = true;
    fill(element, h("h2", entry.title), entry.description && h("p.muted", entry.description), body);
    try {
      const needs = await get("practice/needs", { entry: entry.path });
      fill(body, report(needs), question(needs, (offline) => run("course-start", { entry: entry.path, consent: "yes", offline }), back));
    } catch (error) {
      fill(body, failure(error), h("div.row", back));
    }
  }

  get("practice/course").then(
    (loaded) => ((course = loaded), showList()),
    (error) => fill(element, failure(error)),
  );
  return element;
}

function report({ gaps, warnings }) {
  const gap = ({ kind, items, advice }) => h("div.item", h("strong", GAPS[kind]?.() ?? kind), ": ", items.join(", "), h("small", advice));
  return [
    section(t("The scenario needs, and the lab lacks"), gaps.map(gap)) || h("div.notice.good", t("No missing requirements were found.")),
    warnings.map((warning) => h("div.notice", warning)),
  ];
}

function question({ scripts, assets, offline_limits }, start, back) {
  const offline = h("input", { type: "checkbox" });
  const fold = (title, text) => h("details.fold", h("summary", title), h("pre.code", text));
  const files = [
    ...scripts.map(({ file, text }) => fold(h("code", file), text)),
    ...(assets.length ? [fold(t("Files to copy: {count}", { count: assets.length }), assets.join("\n"))] : []),
  ];
  return [
    h(
      "div.notice.warn",
      h("h3", t("Run another author's scripts?")),
      t("The scenario's scripts run as root on the nodes, and root on a node can take over the Docker host. Start it only if you trust its author."),
    ),
    section(t("Scripts and files"), files),
    h("div", h("label.row", offline, t("Block outside network access")), h("small", t(offline_limits))),
    h("p.muted", t("Starting closes the open terminals, and the programs that run in them.")),
    h("div.row", button(t("Trust and start"), () => start(offline.checked), "primary"), back),
  ];
}
