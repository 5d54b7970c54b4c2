// The trainer's controls: one task or one exam for everyone, and the exam's scores.
import { get, post } from "./api.js";
import { badge, button, failure, fill, h, option, saveFile, spinner } from "./dom.js";
import { attempt, jobFailure } from "./errors.js";
import { t } from "./i18n.js";

const ORIGINS = { course: () => t("Course"), lessons: () => t("Lessons"), scenarios: () => t("Scenarios") };

/** Returns the element, and update(progress). The inputs keep their values during an update. */
export function leadPanel(refresh) {
  const task = h("select.grow", { ariaLabel: t("Lesson or scenario"), onfocus: () => task.options.length || loadTasks() });
  const who = h("select", { ariaLabel: t("Student") });
  const certification = h("select", { ariaLabel: t("Exam") }, ["cka", "ckad", "cks"].map((id) => option(id, id.toUpperCase())));
  const count = h("input", { type: "number", min: 1, max: 40, value: 8, required: true });
  const [controls, status, problem] = [h("fieldset.row.wrap"), h("div"), h("div")];
  const send = (path, values) => attempt(problem, () => post(path, values).then(refresh));
  const run = (question, path, values) => confirm(question) && send(path, values);
  let drawn;

  async function loadTasks() {
    try {
      const groups = Object.entries(await get("tasks")).filter(([, tasks]) => tasks.length);
      fill(task, groups.map(([origin, tasks]) => h("optgroup", { label: ORIGINS[origin]() }, tasks.map(({ id, title }) => option(id, title.replaceAll("`", ""))))));
      fill(problem);
    } catch (error) {
      fill(problem, failure(error));
    }
  }
  const question = () => (task.value.startsWith("by-hand/") ? t("Start this lesson? Students who have not just completed the previous one lose their own cluster.") : t("Start this task? Other open tasks are reset, and practice exams end."));
  const assign = () => task.value && run(question(), "assign", { task: task.value, lab: who.value });
  const startExam = (values) => run(t("Start the exam? Open tasks are reset."), "exam-start", values);

  const ungraded = h("fieldset.column");
  const ungradedRow = ({ student, lab, state, problem }, students) =>
    h(
      "div.notice.warn.row.wrap",
      h("div.grow", h("strong", h("bdi", student), ": ", t("not graded")), h("small", problem)),
      state === "not graded" && [
        // If the host has just returned, the student is working again.
        students.find((row) => row.lab === lab).state !== "unreachable" && button(t("Grade again"), () => send("exam-end", { lab }), "small"),
        button(t("Accept zero"), () => run(t("Give no points for the checks that cannot run?"), "exam-end", { lab, accept: "zero" }), "small"),
      ],
    );

  function update({ exam, job, students }) {
    controls.disabled = ungraded.disabled = Boolean(job?.running);
    fill(ungraded, exam?.scores.filter(({ state, problem }) => problem || state === "not graded").map((score) => ungradedRow(score, students)));
    const warnings = job?.log.filter((line) => line.startsWith("warning:")).map((line) => h("div.notice.warn", line));
    fill(status, job?.running ? h("div.row", { role: "status" }, spinner(), h("small", job.log.at(-1) ?? t("Loading…"))) : jobFailure(job) || warnings);
    const waiting = exam?.open && exam.scores.some(({ state }) => state === "not started");
    const key = JSON.stringify([exam?.open, waiting, students.map(({ lab }) => lab)]);
    if (key === drawn) return;
    drawn = key;
    fill(who, option("", t("Everyone")), students.map(({ lab, student }) => option(lab, student)));
    fill(
      controls,
      exam?.open
        ? [
            h("strong.grow", t("The class is taking an exam.")),
            waiting && button(t("Start for the others"), () => startExam()),
            button(t("End exam"), () => run(t("End the exam for everyone?"), "exam-end"), "primary"),
          ]
        : [
            h("div.row.grow.assign", task, who, button(t("Start task"), assign, "primary")),
            h("div.row", certification, h("label.row", t("Tasks"), count), button(t("Start exam"), () => count.reportValidity() && startExam({ exam: certification.value, tasks: count.value }))),
          ],
    );
  }

  loadTasks();
  return { element: h("div.card.column.lead", controls, ungraded, status, problem), update };
}

let scoresShown = false;

/** The scores are folded at first, because the page may be projected. */
export function examResults(name, exam, problem, retakeButton) {
  const states = { "not started": t("not started"), "in progress": t("in progress"), "not graded": t("not graded"), unreadable: t("unreadable") };
  const result = ({ state, per_cent, passed }) => (per_cent === null ? badge(states[state]) : badge(`${per_cent}%`, passed ? "good" : "bad"));
  const item = (score) => h("div.row.item", h("bdi.grow", score.student), result(score), !exam.open && score.state === "finished" && retakeButton(score));
  const finished = exam.scores.filter(({ state }) => state === "finished").length;
  const save = () => attempt(problem, async () => saveFile(`${name}-exam-${exam.number}.csv`, (await get("csv")).text));
  return h(
    "section.exam",
    h("h3", `${t("Exam")} ${exam.number}: ${exam.exam.toUpperCase()}`),
    h("small", t("{finished} of {total} finished", { finished, total: exam.scores.length })),
    h("details", { open: scoresShown, ontoggle: ({ target }) => (scoresShown = target.open) }, h("summary", t("Scores")), exam.scores.map(item)),
    button(t("Export CSV"), save, "small"),
  );
}
