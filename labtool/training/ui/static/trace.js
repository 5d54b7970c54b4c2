// The Trace view: runs `labtool trace` and draws its steps as a waterfall.
import { badge, button, empty, failure, fill, h, saveButton, segmented } from "./dom.js";
import { t } from "./i18n.js";
import { jobRunner } from "./job.js";

const form = { source: "pod", namespace: "default", manifest: "" };

export function traceView(_lab, signal) {
  const bound = (name) => ({ value: form[name], spellcheck: false, oninput: ({ target }) => (form[name] = target.value) });
  const placeholder = t("Paste YAML with a Pod, Deployment or Job. Its objects are deleted after the trace.");
  const manifest = h("textarea", { ...bound("manifest"), rows: 9, placeholder, ariaLabel: t("Manifest") });
  const run = button(t("Run trace"), () => job.run(form.source, form), "primary");
  const result = h("div.card.waterfall");
  const job = jobRunner("trace", signal, ({ running, output }) => {
    run.disabled = running;
    const intro = t("labtool creates a pod, records each step from the audit log, etcd and the node's logs, and deletes the pod.");
    fill(result, output ? waterfall(output) : empty(t("What happens when you create a pod?"), intro));
  });
  const choose = (source) => {
    form.source = source;
    manifest.hidden = source !== "manifest";
  };
  choose(form.source);
  const sources = { pod: "Pod", deployment: "Deployment + Service", manifest: t("Your manifest") };
  const namespace = h("label.row.muted", t("Namespace"), h("input", { ...bound("namespace"), size: 12 }));
  const toolbar = h("div.row.wrap", segmented(sources, form.source, choose), h("span.grow"), namespace, run);
  return h("div.view.column", toolbar, manifest, job.element, result);
}

const ms = (value) => t("{value} ms", { value: value.toFixed(value > 0 && value < 100 ? 1 : 0) });

function waterfall(json) {
  const trace = JSON.parse(json);
  const total = Math.max(trace.total_ms, 1);
  const magnitude = 10 ** Math.floor(Math.log10(total / 6));
  const tick = magnitude * [1, 2, 5, 10].find((factor) => factor * magnitude * 6 >= total);
  // The extra tenth leaves room for the last bar's label.
  const percent = (value) => `${(Math.max(value, 0) / (total * 1.1)) * 100}%`;
  const ticks = Array.from({ length: Math.floor(total / tick) + 1 }, (_, index) => index * tick);
  const stuck = trace.steps.find(({ id }) => id === trace.stuck_at);
  const heading = stuck
    ? h("h2.grow.bad", t("Stuck at: {step}", { step: t(stuck.title) }))
    : h("h2.grow", t("{pod} started on {node} in {time}", { ...trace, time: ms(trace.total_ms) }));
  const axis = h("div.track", ticks.map((value) => h("small", { style: `left: ${percent(value)}` }, ms(value))));
  return [
    h("div.row", heading, saveButton("trace.json", json)),
    h("div.lane.axis", h("small", t("Select a step to see its evidence")), axis),
    h("div", { style: `--tick: ${percent(tick)}` }, trace.steps.map((step, index) => stepRow(step, index, percent))),
  ];
}

function stepRow(step, index, percent) {
  const bar = ({ start_ms: start, end_ms: end }) => {
    const style = `left: ${percent(start)}; width: ${percent((end ?? start) - start)}`;
    return h(end === null ? "div.bar.instant" : "div.bar", { style }, h("span", end === null ? t("at {time}", { time: ms(start) }) : ms(end - start)));
  };
  const tone = { stuck: "bad", missing: "warn" }[step.state];
  const untimed = step.state === "observed" ? h("small", t("observed, not timed separately")) : badge(t(step.state), tone);
  const label = h("div.grow", t(step.title), h("small", [step.component, step.node].filter(Boolean).join(" · ")));
  const row = h(
    "details.step",
    { open: step.state === "stuck" },
    h(
      "summary",
      h("div.lane", h("div.row", h("span.number", index + 1), label), h("div.track", step.start_ms === null ? untimed : bar(step))),
      step.spans.map((span) => h("div.lane.span", h("small", span.name), h("div.track", bar(span)))),
    ),
    step.reason && (step.state === "stuck" ? failure(step.reason) : h("div.notice", step.reason)),
    step.call && h("pre.code", h("span.key", step.call), step.evidence.map((line) => `\n${line}`)),
  );
  Object.assign(row.dataset, { component: step.component, state: step.state });
  return row;
}
