// The list of the lessons of the guided tour or, on a blank lab, of the course that builds a cluster.
import { get } from "./api.js";
import { badge, button, copyable, failure, fill, h, loading, toast } from "./dom.js";
import { t } from "./i18n.js";

let starting = false;

/** Starts a lesson, after a confirmation if that would discard the learner's work. */
export async function startLesson(run, lesson) {
  if (starting) return; // a double click must not ask twice
  starting = true;
  try {
    const { question } = await get("practice/lesson-question", { lesson });
    if (!question || confirm(t(question))) await run("lesson-start", { lesson });
  } catch (error) {
    toast(error.message, 6000);
  } finally {
    starting = false;
  }
}

export function tourList(run) {
  const element = h("div.notice.stack.tour", loading());
  const start = (lesson) => startLesson(run, lesson);
  const advice = (command) => (command.startsWith("labtool create") ? t("Needs another lab. To create it, run this on your computer:") : t("Optional. To enable it, run this on your computer:"));
  const unavailable = () => h("small", t("Not available in this class."));

  const item = ({ number, title, description, solved, requires }, inClass) =>
    h(
      "div.row.item",
      h("div.grow", `${number}. ${title}`, h("small", description), requires && (inClass ? unavailable() : h("small", advice(requires), " ", copyable(requires)))),
      solved && badge(t("Solved"), "good"),
      !requires && button(t("Start"), () => start(number), "small", { ariaLabel: `${t("Start lesson {number}", { number })}: ${title}` }),
    );

  function draw({ course, lessons, next, in_class }) {
    const { requires } = lessons[0];
    const done = lessons.filter(({ solved }) => solved).length;
    const finished = done > 0 && lessons.every((lesson) => lesson.solved || lesson.requires);
    const [title, introduction, conclusion] =
      course === "tour"
        ? [t("Guided tour"), t("New to Kubernetes? Learn how a cluster works, in lessons of five to ten minutes."), t("You have finished the lessons that this lab supports. The scenarios below let you practice.")]
        : [t("Build a cluster by hand"), t("Build a highly available cluster without kubeadm, with every step checked."), t("You have finished the course. You can repeat any lesson.")];
    const summary = finished ? conclusion : introduction;
    const all = h("details.fold", { open: finished && done < lessons.length }, h("summary", t("Lessons: {done} of {all} solved", { done, all: lessons.length })), lessons.map((lesson) => item(lesson, in_class)));
    const requirement = in_class ? unavailable() : h("small", t("Requires"), " ", copyable(requires));
    fill(
      element,
      h("div", h("h2", title), h("p.muted", summary)),
      requires ? requirement : [(!finished || course !== "tour") && h("div.row", button(t("Start lesson {number}", { number: next }), () => start(next), finished ? "" : "primary")), all],
    );
  }

  get("practice/lessons").then(draw, (error) => fill(element, failure(error)));
  return element;
}
