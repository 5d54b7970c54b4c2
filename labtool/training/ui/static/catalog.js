// The list of scenarios, the form that starts an exam, and the scores of earlier exams.
import { get } from "./api.js";
import { badge, button, copyable, failure, fill, h, loading, reportFrame, saveButton, section, segmented, withCode } from "./dom.js";
import { language, t } from "./i18n.js";

const EXAMS = { cka: "CKA", ckad: "CKAD", cks: "CKS" };
export const selectedExam = () => (Object.hasOwn(EXAMS, localStorage.exam) ? localStorage.exam : "cka");
export const domainName = (domain) => t(domain).replaceAll("-", " ");

/** Names the domains for which an exam had too few tasks. */
export function missingTasks(missing) {
  const domains = Object.entries(missing).map(([domain, count]) => `${domainName(domain)} (${count})`).join(", ");
  return domains && h("div.notice.warn", t("Too few tasks were available to match the real exam. Missing: {domains}.", { domains }));
}

/** A report has its texts in every language, and shows those that its `lang` selects. */
export function score({ report, output }) {
  const page = report?.replace(/<html lang="\w+">/, `<html lang="${language}">`);
  return page && [reportFrame(page), h("div.row.wrap", saveButton("exam.html", page), saveButton("exam.json", output))];
}

const endTime = ({ ended }) => new Date(ended).toLocaleString(language, { dateStyle: "medium", timeStyle: "short" });
const tone = ({ passed }) => (passed ? "good" : "bad");

function storedScore(exam) {
  const body = h("div.stack");
  const partial = Object.keys(exam.missing).length > 0 && badge(t("too few tasks"), "warn");
  const summary = h("summary", `${t("Report")}: ${endTime(exam)} `, badge(`${exam.per_cent}%`, tone(exam)), " ", partial);
  return h("details.fold", { ontoggle: ({ target }) => fill(body, target.open && score(exam)) }, summary, body);
}

/** The latest scores as bars, oldest first, with a line at the passing score. */
function trend({ scores, passing_percent }) {
  const latest = scores.slice(0, 12).reverse();
  const bar = (exam) => h(`div.${tone(exam)}`, { style: `height: ${exam.per_cent}%`, title: endTime(exam) }, h("span", exam.per_cent));
  const ariaLabel = latest.map(({ per_cent }) => `${per_cent}%`).join(", ");
  return h("div.trend", { style: `--passing: ${passing_percent}%`, role: "img", ariaLabel }, latest.map(bar));
}

function readiness(data, run) {
  const weak = ({ summary, per_cent, scenario }) =>
    h(
      "div.row.item",
      h("div.grow", t(summary), !scenario && h("small", t("Needs another lab or an add-on"))),
      badge(`${per_cent}%`, "bad"),
      scenario && button(t("Start"), () => run("start", { scenario }), "small", { ariaLabel: `${t("Start")}: ${t(summary)}` }),
    );
  return [
    section(t("Scores over time"), [trend(data), h("small", t("Competencies tested: {tested} of {competencies}", data))]),
    section(t("Weakest competencies"), data.weakest.map(weak)),
    data.scores.map(storedScore),
  ];
}

export function catalog(run) {
  const [list, history, about] = [h("div.stack"), h("div.stack"), h("p.muted")];
  const search = h("input", { type: "search", placeholder: t("Filter"), ariaLabel: t("Filter") });
  const tasks = h("input", { type: "number", min: 1, max: 40, value: 16, required: true });
  let exam = selectedExam();
  const startExam = () => tasks.reportValidity() && run("exam-start", { exam, tasks: tasks.value });
  const exams = h(
    "div.notice.stack",
    h("div", h("div.row.wrap", h("h2.grow", t("Practice exam")), segmented(EXAMS, exam, (id) => load((localStorage.exam = exam = id)))), about),
    h("div.row", h("label.row.grow", t("Tasks"), tasks), button(t("Start exam"), startExam, "primary")),
    history,
  );

  const item = ({ id, title, minutes, solved, requires }) =>
    h(
      "div.row.item",
      h("div.grow", withCode(title), h("small", requires ? [t("Requires"), " ", copyable(requires)] : t("{minutes} min", { minutes }))),
      solved && badge(t("Solved"), "good"),
      !requires && button(t("Start"), () => run("start", { scenario: id }), "small", { ariaLabel: `${t("Start")}: ${title}` }),
    );

  function draw(scenarios) {
    const wanted = search.value.trim().toLowerCase();
    const found = scenarios.filter((one) => `${one.id} ${one.title} ${domainName(one.domain)}`.toLowerCase().includes(wanted));
    found.sort((a, b) => Boolean(a.requires) - Boolean(b.requires));
    const groups = [...Map.groupBy(found, ({ domain }) => domain)];
    fill(list, found.length ? groups.map(([domain, own]) => section(domainName(domain), own.map(item))) : h("p.muted", t("No scenarios found")));
  }

  async function load(requested) {
    search.oninput = null;
    fill(list, loading());
    fill(history);
    fill(about, t("Timed and weighted like the {exam}, without checks or hints.", { exam: EXAMS[requested] }));
    try {
      const data = await get("practice/catalog", { exam: requested });
      if (requested !== exam) return;
      about.replaceChildren(about.firstChild, " ", t("Passing score: {passing_percent}%.", data));
      fill(history, data.scores.length > 0 && readiness(data, run));
      search.oninput = () => draw(data.scenarios);
      draw(data.scenarios);
    } catch (error) {
      fill(list, failure(error));
    }
  }

  load(exam);
  return [exams, h("div.row", h("h2.grow", t("Scenarios")), search), list];
}
