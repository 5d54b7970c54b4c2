// The errors of the user's actions. Each stays on the page until the user starts another action.
import { failure, fill } from "./dom.js";
import { t } from "./i18n.js";

// The notices on the page, by the element that holds one or by the ID of its job.
const notices = new Map();
// The server keeps reporting a failed job, also after a reload.
const dismissedJobs = new Set(JSON.parse(sessionStorage.dismissedJobs ?? "[]"));

function dismissErrors() {
  for (const [source, notice] of notices) {
    notice.remove();
    if (typeof source === "string") dismissedJobs.add(source);
  }
  notices.clear();
  sessionStorage.dismissedJobs = JSON.stringify([...dismissedJobs]);
}

function noticeOf(source, error) {
  const notice = failure(error);
  notices.set(source, notice);
  return notice;
}

/** Removes all earlier errors, and returns the result of an action. If it fails, `slot` shows why. */
export async function attempt(slot, action) {
  dismissErrors();
  try {
    return await action();
  } catch (error) {
    fill(slot, noticeOf(slot, error));
  }
}

/** Returns the error message of a command that has failed. */
export function jobErrorText({ log, exit_code }) {
  const start = Math.max(log.findIndex((line) => /^error:/i.test(line)), 0);
  return log.slice(start).join("\n") || t("The command exited with code {exit_code}.", { exit_code });
}

/** Returns the notice of a failed job, unless the user has started another action since it was shown. */
export function jobFailure(job) {
  return Boolean(job?.exit_code) && !dismissedJobs.has(job.id) && noticeOf(job.id, jobErrorText(job));
}
