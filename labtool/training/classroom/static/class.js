// The trainer's page: every student's progress, and the actions for each lab.
import { get, post, repeat, takeToken } from "./api.js";
import { examResults, leadPanel } from "./class-lead.js";
import { badge, button, failure, fill, h, restoreTheme, segmented, spinner, themeButton, withCode } from "./dom.js";
import { attempt, jobErrorText } from "./errors.js";
import { language, setLanguage, t } from "./i18n.js";

const banner = document.getElementById("offline");
const table = h("div.card.students");
const side = h("aside.card.tasks");
const boundary = h("div.notice.warn.boundary");
const problem = h("div");
const expanded = new Set();
const leadSlot = h("div");
let drawn, lead;

const minutes = (seconds) => t("{minutes} min", { minutes: Math.floor(seconds / 60) });
const facts = (...parts) => h("small", parts.filter(Boolean).join(" · "));
const hints = (count) => count > 0 && t("hints: {count}", { count });

function meter(total, done, started = 0) {
  const part = (tone, count) => h(`span.${tone}`, { style: `width: ${(100 * count) / total}%` });
  return h("div.meter", { ariaHidden: true }, total > 0 && [part("good", done), part("warn", started)]);
}

function labState({ state, job }) {
  if (job?.running) return h("div.row", spinner(), job.action === "reset" ? t("resetting") : t("starting"));
  const [text, tone] = {
    running: [t("running"), "good"],
    degraded: [t("degraded"), "warn"],
    stopped: [t("stopped"), "bad"],
    unreachable: [t("unreachable"), "bad"],
    missing: [t("missing"), "bad"],
    "not ready": [t("not ready"), "warn"],
  }[state];
  return badge(text, tone);
}

function failingCheck({ check, detail, times, stuck }, label = stuck ? t("Stuck on") : t("Failing")) {
  return h(stuck ? "div.notice.warn" : "div.notice", h("strong", label), ": ", withCode(t(check)), facts(t("failed checks: {times}", { times }), detail));
}

function currentTask(row, hasFinishedExam) {
  const { current, problem, job, state } = row;
  if (job?.running) return h("small", job.log.at(-1));
  if (job?.exit_code && state !== "running") return failure(jobErrorText(job));
  if (problem) return failure(problem);
  if (!current && hasFinishedExam) return h("div.row.wrap", badge(t("Exam finished")), retakeButton(row));
  if (!current) return h("span.muted", t("No open task"));
  const position = { exam: t("exam task {step} of {steps}", current), course: current.steps > 0 && t("{step} of {steps} checks passed", current) }[current.kind];
  return [
    h("div", withCode(current.title), " ", current.solved && badge(t("Solved"), "good")),
    facts(minutes(current.seconds), position, hints(current.hints)),
    current.skipped.map((check) => failingCheck(check, t("Skipped while stuck on"))),
    current.failing && failingCheck(current.failing),
  ];
}

function solvedTasks({ lab, solved }, total) {
  const count = [h("strong", solved.length), total > 0 && h("span.muted", ` / ${total}`)];
  if (!solved.length) return [count, meter(total, 0)];
  const item = (task) => h("div.item", withCode(task.title), facts(minutes(task.seconds), hints(task.hints)));
  const ontoggle = ({ target }) => (target.open ? expanded.add(lab) : expanded.delete(lab));
  const summary = h("summary", count, meter(total, solved.length));
  summary.dataset.id = lab;
  return h("details", { open: expanded.has(lab), ontoggle }, summary, solved.map(item));
}

function action(label, row, run, { disabled = false, question } = {}) {
  const onclick = () => (!question || confirm(question)) && attempt(problem, () => run(row));
  const element = button(label, onclick, "small", { disabled, ariaLabel: `${label}: ${row.student}` });
  element.dataset.id = `${label} ${row.lab}`;
  return element;
}

// Without noopener, the student's page would start with a copy of the trainer's token.
const openLab = async ({ lab }) => open((await get("link", { lab })).path, "_blank", "noopener,noreferrer");

const command = (path) => ({ lab }) => post(path, { lab }).then(refresh);

function resetButton(row) {
  const exam = row.current?.kind === "exam" ? t("Their exam is graded and ends.") : "";
  const question = `${t("Replace the lab of {student} with a new one? Solved tasks are kept.", row)} ${exam}`;
  return action(t("Reset"), row, command("reset"), { question, disabled: Boolean(row.job?.running) || row.state === "unreachable" });
}

function retakeButton(row) {
  const question = t("Let {student} take the exam again? The new result replaces their score.", row);
  return action(t("Retake"), row, command("exam-start"), { question });
}

function studentRow(row, total, exam) {
  const hasFinishedExam = exam?.open && exam.scores.some(({ lab, state }) => lab === row.lab && state === "finished");
  const open = row.state === "stopped" ? action(t("Start"), row, command("start"), { disabled: Boolean(row.job?.running) }) : action(t("Open"), row, openLab);
  const presence = row.online ? t("online") : t("offline");
  return h(
    "tr",
    h("th", { scope: "row" }, h("div.row", h(row.online ? "span.dot.good" : "span.dot"), h("bdi", row.student)), facts(row.lab, row.host, presence)),
    h("td", labState(row)),
    h("td.current", currentTask(row, hasFinishedExam)),
    h("td.solved", solvedTasks(row, total)),
    h("td", h("div.row", open, resetButton(row))),
  );
}

function taskItem(task, total) {
  const working = task.working > 0 && t("working on it: {working}", task);
  const counts = facts(t("solved by {solved} of {total}", { ...task, total }), working);
  return h("div.item", withCode(task.title), meter(total, task.solved, Math.min(task.working, total - task.solved)), counts);
}

function render({ name, students, tasks, exam, job }) {
  if (lead?.language !== language) fill(leadSlot, (lead = { language, ...leadPanel(refresh) }).element);
  lead.update({ exam, job, students });
  const stuck = students.filter((row) => row.current?.failing?.stuck).length;
  const online = students.filter((row) => row.online).length;
  document.title = `${t("Class")} ${name} · labtool`;
  fill(
    document.getElementById("top"),
    h("h1", h("img", { src: "logo.svg", alt: "" }), "labtool"),
    h("strong", `${t("Class")} ${name}`),
    badge(t("{online} of {total} online", { online, total: students.length })),
    stuck > 0 && badge(t("stuck: {stuck}", { stuck }), "warn"),
    h("span.grow"),
    segmented({ en: "EN", ru: "RU" }, language, (code) => setLanguage((localStorage.language = code)).then(refresh)),
    themeButton(),
  );
  const titles = [t("Student"), t("Lab"), t("Open task"), t("Solved"), ""];
  const head = h("thead", h("tr", titles.map((title) => h("th", { scope: "col" }, title))));
  fill(table, h("table", head, h("tbody", students.map((row) => studentRow(row, tasks.length, exam)))));
  const items = tasks.length ? tasks.map((task) => taskItem(task, students.length)) : h("p.muted", t("Tasks appear here when a student starts one."));
  fill(side, exam && examResults(name, exam, problem, retakeButton), h("h3", t("Tasks")), items);
  fill(boundary, t("Container nodes are not a security boundary: a student can become root on their host and reach its other labs."));
  if (!table.isConnected) fill(document.querySelector("main"), h("div.view", h("div.column.grow", leadSlot, problem, table, boundary), side));
}

async function refresh() {
  try {
    let latest = await get("progress");
    const wanted = localStorage.language ?? latest.language;
    if (!drawn && wanted !== language) latest = await setLanguage(wanted).then(() => get("progress"));
    fill(banner);
    // Times are shown in minutes, so the page is not redrawn while only seconds pass.
    const key = JSON.stringify([latest, language], (name, value) => (name === "seconds" ? Math.floor(value / 60) : value));
    if (key !== drawn) render(latest);
    drawn = key;
  } catch (error) {
    fill(banner, failure(error));
  }
}

addEventListener("hashchange", takeToken);
restoreTheme();
takeToken();
repeat(refresh, 3000);
