// Runs a view's labtool command, and shows its progress and errors.
import { get, post, sleep } from "./api.js";
import { button, failure, fill, h, spinner } from "./dom.js";
import { t } from "./i18n.js";

/** Calls onchange when a job starts or ends, and at first with the view's previous job, if any. */
export function jobRunner(view, signal, onchange, logLines = 3) {
  const element = h("div.job");
  const elapsed = h("span.grow");
  const log = h("pre");
  const cancel = button(t("Cancel"), () => post(`${view}/cancel`));
  const progress = h("div.notice", h("div.row", spinner(), elapsed, cancel), log);
  let latest;

  async function follow(request) {
    latest = request;
    let job = {};
    try {
      job = await request;
      if (latest !== request) return;
      if (job.running) {
        fill(element, progress);
        onchange(job);
      }
      while (job.running && !signal.aborted) {
        elapsed.textContent = job.cancelled ? t("Cleaning up…") : activity(job);
        log.textContent = job.log.slice(-logLines).join("\n");
        await sleep(400);
        job = await get(`${view}/job`);
      }
      fill(element, outcome(job));
    } catch (error) {
      job = {};
      fill(element, !error.offline && failure(error));
    }
    if (!signal.aborted) onchange(job);
  }

  follow(get(`${view}/job`));
  return { element, run: (action, values) => follow(post(`${view}/job`, { action, ...values })) };
}

const activity = (job) => (job.action === "lesson-start" ? t("Preparing the lesson: {seconds} s", job) : t("Running for {seconds} s", job));

function outcome({ cancelled, exit_code, output, report, log = [] }) {
  if (cancelled) return h("div.notice", t("Cancelled"));
  const error = log.findIndex((line) => /^error:/i.test(line));
  if (exit_code && !output && !report) return failure(log.slice(Math.max(error, 0)).join("\n"));
  return log.filter((line) => line.startsWith("warning:")).map((line) => h("div.notice.warn", line));
}
