// The Practice view: a scenario or an exam next to the terminals.
import { get, repeat } from "./api.js";
import { catalog, domainName, missingTasks, score, selectedExam } from "./catalog.js";
import { challengeForm } from "./challenges.js";
import { courseList } from "./course-list.js";
import { coursePlayer } from "./course.js";
import { lessonDiagram } from "./diagram.js";
import { badge, button, copyable, failure, fill, h, loading, withCode } from "./dom.js";
import { t } from "./i18n.js";
import { jobRunner } from "./job.js";
import { terminalPanel } from "./terminals.js";
import { tourList } from "./tour.js";

// Text in backticks, absolute paths, image names and documentation links.
const COPYABLE = /(`[^`]+`|(?<=\s)(?:\/|registry\.|kubernetes\.io\/docs)[\w./:#-]*\w)/;
let lastTask;
// The shells survive a reload, so the page must remember which course they were started for.
let [lastCourse, wasLesson] = JSON.parse(sessionStorage.course ?? "[]");

export function practiceView(lab, signal) {
  const content = h("fieldset.stack", loading());
  const clock = h("strong.clock.grow", { role: "timer" });
  const terminals = terminalPanel(lab);
  const workspace = h("div.column.grow", terminals.element);
  let finished = {};
  let drawn, deadline, scenarios, player, diagram, preparing, withheld, inClass;

  const job = jobRunner("practice", signal, async (latest) => {
    if (latest.running) content.parentElement.scrollTop = 0;
    else await update(latest);
    content.disabled = latest.running;
    dispatchEvent(new Event("labchange"));
  });

  async function update(latest) {
    try {
      const { task, exam, course, busy, class_exam, class_score, in_class } = await get("practice/state", { exam: selectedExam() });
      if (signal.aborted) return;
      inClass = in_class;
      // Another process, such as the trainer's, is setting up or resetting the task.
      preparing = busy && (task ? !task.ready : course && !course.began);
      if (preparing) {
        drawn = null;
        return fill(content, loading(t("Preparing the task…")));
      }
      // Starting a course's scenario changes the login scripts. Its reset replaces the shells by itself, but a lesson's does not.
      const attempt = course ? course.began : null;
      if (attempt !== lastCourse) {
        if (lastCourse !== undefined) course || wasLesson ? terminals.restart() : terminals.reconnect();
        player = null;
      }
      lastCourse = attempt;
      wasLesson = Boolean(course?.lesson);
      sessionStorage.course = JSON.stringify([lastCourse, wasLesson]);
      showDiagram(course);
      if (course) return showCourse(course);
      if (task?.id !== lastTask) {
        // The previous score belongs to another task.
        finished = {};
        if (lab.nodes.includes(task?.node)) terminals.show(task.node);
      }
      lastTask = task?.id;
      finished = latest ?? finished;
      deadline = exam && Date.now() + exam.seconds_left * 1000;
      tick();
      const key = JSON.stringify([task, exam?.tasks, exam?.ungraded, exam?.ended, exam?.graded, class_exam, class_score, finished]);
      if (class_exam !== withheld) scenarios = null;
      withheld = class_exam;
      if (key !== drawn) fill(content, page(task, exam, class_score));
      drawn = key;
      // Below the results of a check, a new hint or the solution could be out of sight.
      const revealed = { hint: ".hint:last-child", solve: ".solution" }[latest?.action];
      if (revealed) content.querySelector(revealed)?.scrollIntoView({ block: "nearest" });
    } catch (error) {
      if (error.offline) {
        // The clocks of a class pause while its lab or its server is down.
        if (inClass) deadline = null;
        return dispatchEvent(new Event("labchange"));
      }
      drawn = null;
      fill(content, failure(error));
    }
  }

  function showCourse(course) {
    drawn = scenarios = null;
    player ??= coursePlayer({ lab, terminals, signal, run: job.run, refresh: update });
    if (!player.element.isConnected) fill(content, player.element);
    player.update(course);
  }

  /** Only a lesson, or a course whose pages name components, gets the diagram, because it could give away a task's answer. */
  function showDiagram(course) {
    if (!course?.lesson && !course?.pages.some(({ highlight }) => highlight.length)) {
      diagram?.controller.abort();
      diagram?.element.remove();
      diagram = null;
      return;
    }
    if (!diagram) {
      const controller = new AbortController();
      signal.addEventListener("abort", () => controller.abort());
      diagram = { controller, ...lessonDiagram(controller.signal) };
      diagram.element.classList.toggle("building", lab.blank);
      workspace.prepend(diagram.element);
    }
    diagram.highlight(course.pages.find(({ name }) => name === course.page)?.highlight ?? []);
  }

  function lists() {
    const builtIn = h("div.stack", tourList(job.run), challengeForm(job.run), catalog(job.run));
    return [courseList(job.run, builtIn), builtIn];
  }

  function page(task, exam, classScore) {
    if (!task && !exam) {
      const isPractice = finished.report && finished.output && !JSON.parse(finished.output).supervised;
      const results = withheld ? withheldScore(classScore) : [classScore && releasedScore(classScore), isPractice && score(finished)];
      return [results, (scenarios ??= lists())];
    }
    scenarios = null;
    return exam ? examPage(exam, task, clock, finished, job.run) : scenarioPage(task, job.run);
  }

  function tick() {
    if (!deadline) return;
    const left = deadline - Date.now();
    clock.textContent = left > 0 ? new Date(left).toISOString().slice(11, 19) : t("Time is up");
    clock.classList.toggle("bad", left < 5 * 60_000);
  }

  repeat(() => content.disabled || update(), 10000, signal);
  repeat(() => inClass && deadline && !content.disabled && update(), 3000, signal);
  repeat(() => preparing && !content.disabled && update(), 2000, signal);
  repeat(() => content.disabled || tick(), 1000, signal);
  return h("div.view.practice", h("div.card.stack.task", job.element, content), workspace);
}

const link = (address) => h("a.key", { href: `https://${address}`, target: "_blank", rel: "noopener noreferrer" }, address);

function inline(text) {
  const active = (part) => (part.startsWith("kubernetes.io/") ? link(part) : copyable(part.replaceAll("`", "")));
  return text.trim().split(COPYABLE).map((part, index) => (index % 2 ? active(part) : part));
}

/** Lines that start with "- " form a list, and indented lines continue an item. */
function prose(text) {
  const list = (block) => h("ul.prose", block.split(/^- /m).slice(1).map((item) => h("li", inline(item))));
  return text.split(/((?:^- .*(?:\n +.*)*\n?)+)/m).map((block, index) => (index % 2 ? list(block) : /\S/.test(block) && h("p.prose", inline(block))));
}

/** In an explanation, a paragraph that is indented by four spaces is a block of commands. */
function explanation(text) {
  const commands = (block) => h("pre.code", block.replace(/^ {4}/gm, "").trim());
  return text.split(/((?<=\n\n)(?: {4}.*(?:\n|$))+)/).map((block, index) => (index % 2 ? commands(block) : prose(block)));
}

function description(task) {
  const fact = (label, values) => values[0] && h("div.row.wrap", h("span.muted", label), values.map(copyable));
  const domains = Object.entries(task.domains ?? {}).map(([exam, domain]) => badge(`${exam}: ${domainName(domain)}`));
  return [
    h("div.row.wrap", !task.challenge && (domains.length ? domains : badge(domainName(task.domain))), badge(t("{minutes} min", task))),
    h("h2", withCode(task.title)),
    prose(task.story),
    h("div.facts", fact(t("Start on"), [task.node]), fact(t("Namespace"), [task.namespace]), fact(t("Do not delete"), task.keeps)),
    task.image && h("small", t("nginx and busybox are not preloaded. For a test pod, use"), " ", copyable(task.image)),
    task.docs?.length > 0 && h("div.docs", h("span.muted", t("Documentation")), task.docs.map((url) => link(url.replace("https://", "")))),
  ];
}

function withheldScore(classScore) {
  const finished = classScore?.finished && h("h3", t("You have finished the exam."));
  return h("div.notice", finished, t("Scores and explanations appear when the trainer ends the exam."));
}

function releasedScore(result) {
  const body = h("div.stack");
  const summary = h("summary", t("Your score in the class's exam"), ` (${result.exam.toUpperCase()}) `, badge(`${result.per_cent}%`, result.passed ? "good" : "bad"));
  return h("details.notice.fold.class-score", { ontoggle: ({ target }) => fill(body, target.open && score(result)) }, summary, body);
}

function scenarioPage(task, run) {
  const mayDiscard = () => !task.rolls_back || confirm(t("End the scenario and restore the lab to its state before the start? Your changes will be lost."));
  const reset = button(task.explanation ? t("Finish") : t("Reset"), () => mayDiscard() && run("reset"));
  if (!task.ready) return [h("h2", withCode(task.title)), h("p", t("The setup has not finished. If it was interrupted, reset the task.")), reset];
  const more = task.hints.length < task.hint_count;
  const hintCost = () => t("The next hint names a cause. If you take it, the challenge counts as failed.");
  const help = more ? button(t("Hint"), () => (!task.hint_fails || confirm(hintCost())) && run("hint")) : button(t("Show solution"), () => run("solve"));
  const retry = button(t("Start over"), () => confirm(t("Start the task over? Your work on it will be lost.")) && run("retry"));
  return [
    description(task),
    h("div.row.wrap", button(t("Check"), () => run("check"), "primary"), help, h("span.grow"), retry, reset),
    task.hint_fails && h("div.notice.warn", hintCost()),
    task.checked && checks(task.checked),
    task.explanation && h("div.notice.good", h("h3", t("Solved")), explanation(task.explanation)),
    task.solution && (task.challenge ? h("div.notice.solution", explanation(task.solution)) : h("pre.code.solution", task.solution)),
    task.hints.map((hint, index) => h("div.notice.hint", h("h3", `${t("Hint")} ${index + 1} / ${task.hint_count}`), prose(hint))),
  ];
}

function checks(result) {
  const item = ({ claim, state, found, advice }) => {
    const [mark, tone] = { right: ["✓", "good"], "not yet": ["✗", "bad"] }[state] ?? ["?", "warn"];
    return h("div.row.item", badge(mark, tone), h("div.grow", withCode(t(claim)), h("small", found), state === "not yet" && advice && h("small", t("Inspect"), ": ", withCode(advice))));
  };
  const more = result.checks.reduce((sum, { points }) => sum + points, 0) < result.points && h("small", t("The remaining checks run once these pass."));
  return h("section.checks", h("h3", t("Points: {reached} of {points}", result)), result.checks.map(item), more);
}

/** In a class, only the trainer can grade an exam that has ended. */
function ungraded(exam, action, run) {
  const accept = () => confirm(t("Give no points for the checks that cannot run?")) && run(action, { accept: "zero" });
  return h(
    "div.notice.warn.stack",
    exam.ungraded && h("div", h("strong", t("A check could not run. Your work is kept.")), h("small", exam.ungraded)),
    exam.ended && exam.supervised
      ? h("p", t("Your exam has ended. Wait for the trainer."))
      : h("div.row.wrap", button(t("Grade again"), () => run(action), "primary"), exam.ungraded && button(t("Accept zero"), accept)),
  );
}

function examPage(exam, task, clock, { action }, run) {
  if (exam.graded && !exam.supervised) {
    return h("div.notice.stack", h("p", t("Time is up. Your work was graded at that moment.")), button(t("Show score"), () => run("exam-end"), "primary"));
  }
  if (exam.ended) return ungraded(exam, "exam-end", run);
  const { flagged } = exam.tasks[exam.current - 1];
  const leave = (...command) => (!task?.note || confirm(task.note)) && run(...command);
  const item = ({ number, title, state, flagged }) =>
    button(
      [h("span.number", number), h("span.grow", withCode(title)), flagged && badge(t("flagged"), "warn"), h("small", t(state))],
      () => (state === "current" ? run : leave)("exam-open", { number }),
      "quiet.row",
      { ariaPressed: state === "current" },
    );
  return [
    h("div.row", clock, badge(exam.exam.toUpperCase()), button(t("End exam"), () => confirm(t("End the exam and see the score?")) && run("exam-end"))),
    exam.ungraded && ungraded(exam, action === "exam-end" ? action : "exam-next", run),
    task?.ready && [description(task), task.note && h("div.notice.warn", task.note)],
    h(
      "div.row",
      button(t("Next task"), () => leave("exam-next"), "primary"),
      button(flagged ? t("Remove flag") : t("Flag for review"), () => run(flagged ? "exam-unflag" : "exam-flag")),
    ),
    h("section.exam-tasks", h("h3", t("Tasks")), exam.tasks.map(item)),
    missingTasks(exam.missing),
  ];
}
