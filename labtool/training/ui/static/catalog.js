// The list of scenarios, the form that starts an exam, and the scores of earlier exams.
import { get } from "./api.js";
import { badge, button, copyable, failure, fill, h, loading, reportFrame, saveButton, section, withCode } from "./dom.js";
import { language, t } from "./i18n.js";

export function score({ report, output }) {
  return report && [reportFrame(report), h("div.row.wrap", saveButton("exam.html", report), saveButton("exam.json", output))];
}

function storedScore(exam) {
  const body = h("div.stack");
  const ended = new Date(exam.ended).toLocaleString(language, { dateStyle: "medium", timeStyle: "short" });
  const summary = h("summary", `${t("Report")}: ${ended} `, badge(`${exam.per_cent}%`, exam.passed ? "good" : "bad"));
  return h("details.fold", { ontoggle: ({ target }) => fill(body, target.open && score(exam)) }, summary, body);
}

export function catalog(run) {
  const list = h("div.stack", loading());
  const search = h("input", { type: "search", placeholder: t("Filter"), ariaLabel: t("Filter") });
  const tasks = h("input", { type: "number", min: 1, max: 40, value: 16, required: true });
  const startExam = () => tasks.reportValidity() && run("exam-start", { tasks: tasks.value });
  const exams = h(
    "div.notice.stack",
    h("div", h("h2", t("Practice exam")), h("p.muted", t("Timed and weighted like the CKA, without checks or hints."))),
    h("div.row", h("label.row.grow", t("Tasks"), tasks), button(t("Start exam"), startExam, "primary")),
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
    const found = scenarios.filter((one) => `${one.id} ${one.title} ${t(one.domain)}`.toLowerCase().includes(wanted));
    found.sort((a, b) => Boolean(a.requires) - Boolean(b.requires));
    const groups = [...Map.groupBy(found, ({ domain }) => domain)];
    fill(list, found.length ? groups.map(([domain, own]) => section(t(domain), own.map(item))) : h("p.muted", t("No scenarios found")));
  }

  get("practice/catalog").then(
    ({ scenarios, scores }) => {
      exams.append(...scores.map(storedScore));
      search.oninput = () => draw(scenarios);
      draw(scenarios);
    },
    (error) => fill(list, failure(error)),
  );
  return [exams, h("div.row", h("h2.grow", t("Scenarios")), search), list];
}
