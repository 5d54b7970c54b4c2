"""The links of a CronJob: its schedule and its latest Job."""

from __future__ import annotations

from labtool.diagnosis.workloads import controllers, dependencies
from labtool.diagnosis.workloads.facts import ObjectFacts
from labtool.diagnosis.workloads.link import LinkBuilder, Links
from labtool.model import Json

# Kubernetes documents that a CronJob with a shorter deadline may not be scheduled.
_MIN_DEADLINE_SECONDS = 10


def links(facts: ObjectFacts, cron_job: Json) -> Links:
    """Follow a CronJob to a pod of its latest Job."""
    check, spec = LinkBuilder("schedule", cron_job), cron_job["spec"]
    if spec.get("suspend"):
        yield check.broken("spec.suspend is true, so no Jobs are created")
    deadline = spec.get("startingDeadlineSeconds")
    if deadline is not None and deadline < _MIN_DEADLINE_SECONDS:
        yield check.warning(f"startingDeadlineSeconds is only {deadline}, so runs can be skipped")
    # An event outlives its cause, so it counts only if no Job was created after it.
    errors = ("FailedCreate", "InvalidSchedule", "UnknownTimeZone")
    event = facts.event(cron_job, "SuccessfulCreate", "JobAlreadyActive", *errors)
    if any(reason in event for reason in errors):
        yield check.broken(f"no Job can be created: {event.partition(': ')[2]}")
    jobs = controllers.owned(facts, "jobs", cron_job)
    jobs.sort(key=lambda job: job["metadata"]["creationTimestamp"])
    has_skipped = "JobAlreadyActive" in event and cron_job["status"].get("active")
    is_unready = any(job["status"].get("active") and not job["status"].get("ready") for job in jobs)
    if has_skipped or (is_unready and spec["concurrencyPolicy"] == "Forbid"):
        yield check.warning("concurrencyPolicy Forbid skips runs while a Job is active", event)
    last = cron_job["status"].get("lastScheduleTime", "never")
    zone = spec.get("timeZone", "kube-controller-manager's time zone")
    yield check.ok(f'"{spec["schedule"]}" in {zone}; last run: {last}')
    # A Job that is still active may not have reached its error, so the previous one is followed.
    is_early = jobs[1:] and jobs[-1]["status"].get("active") and not has_skipped
    for job in jobs[-2:-1] if is_early else jobs[-1:]:
        yield from controllers.links(facts, job)
        for pod in controllers.current_pods(facts, job)[:1]:
            yield from dependencies.links(facts, pod)
