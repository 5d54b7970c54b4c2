// The frame of the page: navigation, language and theme.
import { get, repeat, setLastingLink, takeToken } from "./api.js";
import { clusterView } from "./cluster.js";
import { dashboardView } from "./dashboard.js";
import { badge, button, empty, failure, fill, h, restoreTheme, segmented, themeButton } from "./dom.js";
import { language, setLanguage, t } from "./i18n.js";
import { practiceView } from "./practice.js";
import { reportsView } from "./reports.js";
import { traceView } from "./trace.js";

const VIEWS = [
  { id: "cluster", title: () => t("Cluster"), build: clusterView },
  { id: "dashboard", title: () => t("Dashboard"), build: dashboardView },
  { id: "trace", title: () => t("Trace"), build: traceView },
  { id: "practice", title: () => t("Practice"), build: practiceView },
  { id: "reports", title: () => t("Reports"), build: reportsView },
];
let lab;
let mounted;
let offline;

function render() {
  const view = VIEWS.find(({ id }) => location.hash === `#${id}`) ?? VIEWS[0];
  const hidden = lab.hidden.includes(view.id);
  document.title = `${view.title()} · ${lab.name} · labtool`;
  fill(document.getElementById("top"), header(view));
  const key = JSON.stringify([view.id, hidden, language, lab.nodes]);
  if (key === mounted?.key) return;
  mounted?.controller.abort();
  mounted = { key, controller: new AbortController() };
  fill(document.querySelector("main"), hidden ? hiddenView() : view.build(lab, mounted.controller.signal));
}

function header(current) {
  const link = (view, index) =>
    h(
      lab.hidden.includes(view.id) ? "a.locked" : "a",
      { href: `#${view.id}`, ariaCurrent: view === current ? "page" : null },
      view.title(),
      h("kbd", { ariaHidden: true }, index + 1),
    );
  return [
    h("h1", h("img", { src: "logo.svg", alt: "" }), "labtool"),
    h("nav", VIEWS.map(link)),
    h("strong", lab.name),
    badge(`Kubernetes ${lab.kubernetes}`),
    segmented({ en: "EN", ru: "RU" }, language, (code) => setLanguage((localStorage.language = code)).then(render)),
    themeButton(),
  ];
}

function hiddenView() {
  const back = button(t("Back to the task"), () => (location.hash = "practice"), "primary");
  const text = t("This view could give away the answer. Solve or reset the task, or end the exam, to see it.");
  return empty(t("Hidden during a task"), text, back);
}

async function refresh() {
  const banner = document.getElementById("offline");
  try {
    const latest = await get("lab");
    fill(banner);
    setLastingLink(latest.in_class);
    // After an outage, the view is built again, because it may show errors instead of its data.
    if (offline && mounted) mounted.key = null;
    else if (JSON.stringify(latest) === JSON.stringify(lab)) return;
    offline = false;
    if (!lab) await setLanguage(localStorage.language ?? latest.language);
    // In a class, the page shows a task that the trainer has started.
    if (latest.task && latest.task !== sessionStorage.task) history.replaceState(null, "", "#practice");
    sessionStorage.task = latest.task;
    lab = latest;
    render();
  } catch (error) {
    offline = true;
    fill(banner, failure(error));
  }
}

addEventListener("labchange", refresh);
addEventListener("hashchange", () => {
  takeToken();
  if (lab) render();
  else refresh();
});
addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.altKey || event.metaKey || event.target.closest("input, textarea, select")) return;
  if (event.key === "Escape") document.querySelector("aside .close")?.click();
  if (VIEWS[event.key - 1]) location.hash = VIEWS[event.key - 1].id;
});
restoreTheme();
takeToken();
repeat(refresh, 10000);
repeat(() => offline && refresh(), 3000);
