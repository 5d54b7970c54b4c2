// Runs a view's labtool command, and shows its progress and errors.
import { get, post, sleep } from "./api.js";
import { button, failure, fill, h, spinner } from "./dom.js";
import { attempt, jobFailure } from "./errors.js";
import { t } from "./i18n.js";

/**
 * Calls onchange when a job starts or ends, and at first with the view's previous job, if any.
 * A view has one job at a time, so run() does nothing until the previous job has ended.
 */
export function jobRunner(view, signal, onchange, logLines = 3) {
  const [problem, state] = [h("div.job"), h("div.job")];
  const element = h("div.stack.job-runner", problem, state);
  const elapsed = h("span.grow");
  const log = h("pre");
  const cancel = button(t("Cancel"), () => attempt(problem, () => post(`${view}/cancel`)));
  const progress = h("div.notice", h("div.row", spinner(), elapsed, cancel), log);
  const latestJob = () => get(`${view}/job`);
  let latestRequest, busy;

  /** The command continues while the server is unreachable, so an outage does not end the wait. */
  async function untilEnded(job) {
    while (job.running && !signal.aborted) {
      elapsed.textContent = job.cancelled ? t("Cleaning up…") : activity(job);
      log.textContent = job.log.slice(-logLines).join("\n");
      await sleep(400);
      job = await latestJob().catch((error) => (error.offline ? job : Promise.reject(error)));
    }
    return job;
  }

  async function follow(request) {
    latestRequest = request;
    let job = await request.catch((error) => ({ error }));
    if (latestRequest !== request) return;
    if (job.running) {
      busy = true;
      fill(state, progress);
      onchange(job);
      job = await untilEnded(job).catch((error) => ({ error }));
    }
    busy = false;
    fill(state, outcome(job));
    if (!signal.aborted) onchange(job);
  }

  /** If the server rejects the command because another page has started one, returns that job. */
  async function start(values) {
    const started = await attempt(problem, () => post(`${view}/job`, values));
    if (started) return started;
    const other = await latestJob();
    return other.running ? other : {};
  }

  async function run(action, values) {
    if (busy) return;
    busy = true;
    await follow(start({ action, ...values }));
  }

  follow(latestJob());
  return { element, run };
}

const activity = (job) => (job.action === "lesson-start" ? t("Preparing the lesson: {seconds} s", job) : t("Running for {seconds} s", job));

function outcome(job) {
  const { error, cancelled, exit_code, output, report, log = [] } = job;
  if (error) return !error.offline && failure(error);
  if (cancelled) return h("div.notice", t("Cancelled"));
  if (exit_code && !output && !report) return jobFailure(job);
  return log.filter((line) => line.startsWith("warning:")).map((line) => h("div.notice.warn", line));
}
