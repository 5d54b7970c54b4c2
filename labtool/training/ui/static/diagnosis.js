// The verdict, causes, warnings and notes that `labtool status` reports. They quote logs and files.
import { get, post, repeat } from "./api.js";
import { badge, button, copyable, failure, fill, h, spinner } from "./dom.js";
import { t } from "./i18n.js";

const VERDICTS = {
  healthy: { tone: "good", label: () => t("Healthy") },
  degraded: { tone: "warn", label: () => t("Degraded") },
  failed: { tone: "bad", label: () => t("Failed") },
  "not observed": { tone: "muted", label: () => t("Not observed") },
};

/** Returns the latest diagnosis. If the request fails, the lab was not observed. */
const latestDiagnosis = (send, signal) =>
  send("cluster/diagnosis", {}, signal).catch(({ message, offline, locked }) => ({ health: "not observed", error: !offline && message, locked }));

/** Only the verdict, as a link to the Cluster view. It is hidden during a task, as that view is. */
export function verdictLink(signal) {
  const element = h("a.row.verdict", { href: "#cluster", hidden: true });
  async function update() {
    const latest = await latestDiagnosis(get, signal);
    element.hidden = Boolean(latest.locked);
    fill(element, headline(latest));
  }
  repeat(update, 3000, signal);
  return element;
}

export function diagnosisPanel(signal) {
  const state = h("div.row.grow.verdict", { role: "status" });
  const causeList = h("div.causes");
  const noteCounts = h("summary");
  const noteList = h("div");
  const folded = h("details", { hidden: true }, noteCounts, noteList);
  const again = button(t("Check again"), () => update(post), "small");
  const element = h("section.diagnosis.card", h("div.row", state, again), causeList, folded);
  let shownState, shownFindings;

  async function update(send) {
    const latest = await latestDiagnosis(send, signal);
    const { causes = [], notes = [], error } = latest;
    if (JSON.stringify(latest) === shownState) return;
    shownState = JSON.stringify(latest);
    fill(state, headline(latest));
    again.ariaDisabled = Boolean(latest.running);
    element.classList.toggle("outdated", Boolean(latest.outdated));
    // Unchanged findings are not drawn again, so that selected text stays selected.
    const findings = JSON.stringify([causes, notes, error]);
    if (findings === shownFindings) return;
    shownFindings = findings;
    fill(causeList, error && failure(error), causes.map(cause));
    const warnings = notes.filter(({ level }) => level === "warning").length;
    fill(
      noteCounts,
      warnings > 0 && badge(t("Warnings: {count}", { count: warnings }), "warn"),
      notes.length > warnings && badge(t("Notes: {count}", { count: notes.length - warnings })),
    );
    fill(noteList, notes.map(note));
    folded.hidden = !notes.length;
  }

  repeat(() => update(get), 1000, signal);
  return element;
}

function headline({ health, reason, time, running, outdated }) {
  // If the lab has changed, a fault stays until the next diagnosis has replaced it, but success does not.
  if (!health || (outdated && health === "healthy")) return [spinner(), h("strong", t("Diagnosing…"))];
  const { tone, label } = VERDICTS[health];
  return [
    running || outdated ? spinner() : h(`span.dot.${tone}`),
    h("span", h("strong", label()), reason && `: ${t(reason)}`),
    time && h("time.muted", new Date(time * 1000).toLocaleTimeString("en-GB")),
  ];
}

function setting({ node, file, object, field, line, actual, expected }) {
  const place = `${node || object}: ${file || field}${line ? `:${line}` : ""}`;
  const marked = (text, mark) => text && text.replace(/^/gm, `${mark} `);
  return [place, marked(actual, "-"), marked(expected, "+")].filter(Boolean).join("\n");
}

/** A student may have only the nodes' terminals, so each step that can run there is separate. */
function commands({ steps, script, notes }) {
  const block = (label, text) => h("details.repair", h("summary", label), copyable(text));
  const onNode = ({ node, commands }) =>
    block(t("Run on {node}", { node }), ["bash <<'END'", ...commands, "END"].join("\n"));
  const needsHost = steps.some((step) => step.output_to);
  const blocks = needsHost ? [block(t("Run on the lab's host"), script)] : steps.map(onNode);
  return [...notes.map((text) => h("div", text)), ...blocks];
}

function cause({ what, confidence, evidence, next_step, command, quorum_loss, repair }) {
  const doubt = { likely: t("likely cause"), unknown: t("cause unknown") }[confidence];
  const entry = (label, content) => [h("dt", label), h("dd", content)];
  return h(
    "article.item",
    quorum_loss && h("p", h("strong.bad", quorum_loss)),
    h("p", h("strong.bad", what), " ", badge(doubt, "warn")),
    h(
      "dl",
      evidence.length > 0 && entry(t("Evidence"), h("pre", evidence.join("\n"))),
      repair?.settings.length > 0 && entry(t("Wrong setting"), h("pre", repair.settings.map(setting).join("\n"))),
      repair && entry(repair.script ? t("Repair commands") : t("No repair command"), commands(repair)),
      next_step && !repair?.script && entry(t("Next step"), copyable(next_step)),
      command && entry(t("To see it"), copyable(command)),
    ),
  );
}

function note({ level, what, command }) {
  const label = level === "warning" ? badge(t("warning"), "warn") : badge(t("note"));
  return h("div.item", h("p", label, " ", what), command && copyable(command));
}
