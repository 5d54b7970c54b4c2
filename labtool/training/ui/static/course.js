// A running scenario in Killercoda's format: its pages, their checks and the navigation between them.
import { get, post, sleep } from "./api.js";
import { documentView } from "./document.js";
import { badge, button, copy, copyable, failure, fill, h, loading, spinner, toast } from "./dom.js";
import { attempt } from "./errors.js";
import { t } from "./i18n.js";
import { openPort } from "./ports.js";
import { startLesson } from "./tour.js";

/** Returns the element, and update(state), which keeps open hints and the scroll position. */
export function coursePlayer({ lab, terminals, signal, run, refresh }) {
  const [head, setup, text, result, bar] = [h("div.stack"), h("div.stack"), h("div.stack.grow"), h("div.stack"), h("div.row.wrap")];
  const footer = h("div.stack.course-footer", result, bar);
  const element = h("div.stack.course", head, setup, text, footer);
  let state, shown, busy, drawn;

  function reset() {
    const question = state.lesson
      ? lab.blank && !state.solved && t("End the lesson? It would start again from its first step. To continue later, close the page instead.")
      : t("End the scenario and restore the lab to its state before the start? Your changes will be lost.");
    if (!question || confirm(question)) run("reset");
  }

  const finish = () => (state.lesson?.next ? startLesson(run, state.lesson.next) : reset());
  const label = ({ kind, name }) => ({ intro: t("Introduction"), finish: t("Summary") })[kind] ?? t("Step {name}", { name });
  // The loader gives an untitled page an English title, which would repeat the label.
  const heading = (page) => (/^(Introduction|Finish|Step \d+)$/.test(page.title) ? label(page) : `${label(page)}: ${page.title}`);

  function update(latest) {
    const first = !state;
    state = latest;
    element.classList.toggle("lesson", Boolean(state.lesson));
    if (!state.began) return fill(element, h("h2", state.title), h("p", t("The setup has not finished. If it was interrupted, reset the task.")), button(t("Reset"), reset));
    draw();
    if (first && !state.page) open(state.pages[0]);
    else if (state.page && state.page !== shown) load(state.pages.find(({ name }) => name === state.page));
  }

  function draw() {
    const key = JSON.stringify([state, busy]);
    if (key === drawn) return;
    drawn = key;
    const { pages } = state;
    const index = pages.findIndex(({ name }) => name === state.page);
    const [page, previous, next] = [pages[index], pages[index - 1], pages[index + 1]];
    const pending = page?.graded && !page.passed;
    const options = { disabled: Boolean(busy) };
    const done = (one) => one.passed || (state.lesson && !one.graded && pages[pages.indexOf(one) + 1]?.opened);
    const marker = (one) =>
      button(done(one) ? "✓" : ({ intro: "i", finish: "⚑" }[one.kind] ?? one.name), () => open(one), done(one) ? "good" : "", {
        title: heading(one),
        ariaLabel: label(one),
        ariaCurrent: one === page ? "step" : null,
        disabled: Boolean(busy) || !one.opened,
      });
    fill(
      head,
      state.lesson
        ? h("div.row", h("h2.grow", t("Lesson {number}", state.lesson), `: ${state.title}`), button(t("End lesson"), reset, "small"))
        : h("div.row", h("h2.grow", state.title), button(t("Ports"), () => openPort(null, lab.cluster_nodes), "small"), button(t("Reset"), reset, "small")),
      h(
        "div.row.wrap",
        h("nav.pages.grow", pages.map(marker)),
        state.offline && badge(t("Offline")),
        state.solved ? badge(t("Solved"), "good") : state.points > 0 && badge(state.lesson ? t("Checks: {reached} of {points}", state) : t("Points: {reached} of {points}", state)),
      ),
      page && h("h3", heading(page)),
    );
    fill(
      bar,
      previous && button(t("Back"), () => open(previous), "", options),
      h("span.grow"),
      page?.graded && button(t("Check"), () => check(page), pending ? "primary" : "", options),
      next && button(pending ? t("Skip") : t("Next"), () => open(next), pending ? "" : "primary", options),
      !next && button(state.lesson?.next ? t("Next lesson") : t("Finish"), finish, pending ? "" : "primary", options),
    );
  }

  /** Runs one request at a time, and shows its error. */
  async function exclusively(progress, action) {
    if (busy) return;
    busy = true;
    draw();
    fill(result, progress && h("div.row.muted", { role: "status" }, spinner(), progress));
    await attempt(result, async () => fill(result, await action()));
    await refresh();
    busy = false;
    draw();
  }

  // The server hands out a foreground script's command only once, so a shell must be ready before.
  const open = (page) =>
    exclusively(!page.opened && t("Loading…"), async () => {
      const terminal = page.foreground && !page.opened && lab.terminals && (await terminals.shell(state.hosts[0]));
      const { command } = await post("practice/page", { page: page.name });
      if (command && terminal) await terminal.run({ text: command });
    });

  const check = (page) =>
    exclusively(t("Checking…"), async () => {
      const { passed, output } = await post("practice/check", { page: page.name });
      const title = passed ? t("The check passed") : t("The check failed");
      return h(`div.notice.${passed ? "good" : "bad"}`, { role: "status" }, h("strong", title), output && h("pre.log", output));
    });

  async function runSnippet(snippet) {
    if (!lab.terminals) return copy(snippet.text);
    try {
      if (snippet.host > state.hosts.length) throw new Error(t("The lab has no host {host}.", snippet));
      // A lesson's commands are for the first node, whichever terminal is shown.
      const node = state.hosts[snippet.host - 1] ?? ((snippet.terminal || state.lesson) && state.hosts[0]);
      await (await terminals.ready(node, snippet.terminal)).run(snippet);
    } catch (error) {
      toast(error.message, 6000);
    }
  }

  async function load(page) {
    shown = page.name;
    if (!busy) fill(result);
    fill(setup);
    fill(text, loading());
    const actions = { run: runSnippet, openPort: (target) => openPort(target, lab.cluster_nodes) };
    const content = await get("practice/text", { page: page.name }).then((tree) => documentView(tree, actions), failure);
    if (shown !== page.name) return;
    const hint = lab.terminals ? t("This page's setup script runs once in the terminal:") : t("Run this page's setup script on {node}:", { node: state.hosts[0] });
    fill(
      text,
      state.lesson?.number === 1 && !lab.blank && page.name === "1" && h("div.notice", t("Select Run beside each command, and read its result in the terminal. The live diagram shows each computer as a box, with the programs on it and their connections. Blue marks the programs that a step is about, and red means stopped or disconnected, a few seconds after it happens. The lessons explain its other labels.")),
      content,
      page.foreground && h(lab.terminals ? "small" : "div.notice.warn", hint, " ", copyable(page.foreground)),
      state.lesson && !lab.blank && h("small", t("If you leave during a lesson, restore the lab with End lesson, or on your computer with"), " ", copyable(`labtool scenario reset ${lab.name}`), " ", t("(in a clone, type ./lab instead of labtool)")),
    );
    element.closest(".task")?.scrollTo(0, 0);
    followBackground(page, text.firstChild);
  }

  /** Shows the page's background script while it runs, and afterwards if it failed. */
  async function followBackground(page, content) {
    for (let pause = 1000; content.isConnected && !signal.aborted; pause = Math.min(pause * 1.3, 15000)) {
      const script = await get("practice/background", { page: page.name }).catch(() => ({ state: "unknown" }));
      if (!content.isConnected) return;
      if (script.state === "running") fill(setup, h("div.row.muted", { role: "status" }, spinner(), t("{file} is running in the background", script)));
      else if (script.code) {
        const summary = h("summary", t("The background script {file} failed with exit code {code}", script));
        return fill(setup, h("details.notice.warn", summary, h("pre.log", script.output), copyable(script.log)));
      } else fill(setup);
      if (!["running", "unknown"].includes(script.state)) return;
      await sleep(pause);
    }
  }

  return { element, update };
}
