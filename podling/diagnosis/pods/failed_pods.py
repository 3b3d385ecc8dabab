"""Jobs that keep failing or have just given up, and pods that are evicted."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from podling.diagnosis import pod_summary
from podling.diagnosis.findings import Finding
from podling.diagnosis.pod_summary import ENDS_MIN
from podling.diagnosis.pods import crashes
from podling.diagnosis.pods.case import LIKELY, Case
from podling.diagnosis.pods.containers import Container, containers
from podling.kube.objects import conditions, cron, meta, pod_state
from podling.kube.objects.meta import Object

RECENT: Final = 300
"""The seconds within which two evictions show that they go on."""
LATELY: Final = 3600
"""For how many seconds a Job or a bare pod that has failed for good is a finding."""


def outcome(job: Object) -> str:
    """Return "Complete" or "Failed", or "" while that is open."""
    ends = {"Complete": "SuccessCriteriaMet", "Failed": "FailureTarget"}
    for end, herald in ends.items():
        if "True" in (conditions.status_of(job, end), conditions.status_of(job, herald)):
            return end
    return ""


def of_job(case: Case, job: Object) -> Finding | None:
    """Explain an unfinished Job that replaces one failed pod after another."""
    pods = _pods(case, job)
    ended = sorted(filter(pod_state.is_finished, pods), key=pod_state.finished_at, reverse=True)
    latest = [one for each in ended[:ENDS_MIN] if (one := _failed_container(case, each))]
    if len(latest) < ENDS_MIN or case.facts.age(job) < LIKELY:
        return None
    running = (each for each in pods if pod_state.phase(each) == "Running")
    if any(case.facts.age(each) > 1.5 * latest[0].last_run + 10 for each in running):
        return None
    found = crashes.explain(latest[0], "keeps failing")
    return None if crashes.may_pass(latest[0], found) else found


def given_up(case: Case, job: Object) -> Finding | None:
    """Explain a Job that has lately failed for good."""
    failure = conditions.of(job, "Failed") or conditions.of(job, "FailureTarget") or {}
    if case.facts.seconds_since(failure.get("lastTransitionTime")) >= LATELY:
        return None
    if failure.get("reason") != "DeadlineExceeded":
        for pod in _pods(case, job):
            if container := _failed_container(case, pod):
                return crashes.explain(container, "has given up")
    remedy = f"See its attempts: {case.kubectl('describe', 'job', meta.name(job))}"
    predicate = pod_summary.with_cause("has given up", failure.get("message"))
    return case.finding("job", predicate, remedy, is_symptom=True)


def of_bare_pod(case: Case, pod: Object) -> Finding | None:
    """Explain a pod that was lately ended against its will. An exit code may be its result."""
    if pod_state.phase(pod) != "Failed" or case.facts.now - pod_state.finished_at(pod) >= LATELY:
        return None
    if pod["status"].get("reason") == "Evicted":
        predicate = pod_summary.with_cause("was evicted", pod["status"].get("message"))
        remedy = Case(case.facts, case.workload, pod).edit("Ask for what it uses, or use less")
        return case.finding("evicted", predicate, remedy)
    container = _failed_container(case, pod)
    reasons = ("OOMKilled", *pod_summary.START_ERRORS)
    is_forced = container and container.last_end.get("reason") in reasons
    return crashes.explain(container) if container and is_forced else None


def of_cron_job(case: Case, jobs: Sequence[Object]) -> Finding | None:
    """Explain a CronJob whose runs fail. One failure after a success may be an accident."""
    ended = [each for each in jobs if outcome(each)]
    if not ended or outcome(ended[0]) != "Failed":
        return None
    # By default, only one failed Job is kept, so a gap since the last success shows the others.
    success = next((each for each in ended if outcome(each) == "Complete"), None)
    if success and success is ended[1] and not _has_run_between(case, success, ended[0]):
        return None
    for pod in _pods(case, ended[0]):
        if container := _failed_container(case, pod):
            return crashes.explain(container, "has failed in its last run")
    why = (conditions.of(ended[0], "Failed") or {}).get("message")
    remedy = f"See its last run: {case.kubectl('describe', 'job', meta.name(ended[0]))}"
    predicate = pod_summary.with_cause("has failed in its last run", why)
    return case.finding("cron-job", predicate, remedy, is_symptom=True)


def _has_run_between(case: Case, earlier: Object, later: Object) -> bool:
    first, last = (
        datetime.fromtimestamp(case.facts.now - case.facts.age(each), UTC)
        for each in (earlier, later)
    )
    try:
        schedule = cron.parse((case.workload.obj or {})["spec"].get("schedule", ""))
    except cron.CronError:
        return False
    # Two starts fit into the gap in any time zone, so the zone is left aside.
    between = schedule.next(first)
    following = between and schedule.next(between)
    return following is not None and following <= last


def _pods(case: Case, job: Object) -> list[Object]:
    return [each for each in case.workload.pods if meta.is_controlled_by(each, job)]


def _failed_container(case: Case, pod: Object) -> Container | None:
    if pod_state.phase(pod) != "Failed" or conditions.status_of(pod, "DisruptionTarget") == "True":
        return None
    found = list(containers(Case(case.facts, case.workload, pod)))
    # A sidecar is killed when the others have ended, whatever they did.
    own = (each for each in found if each.is_init or each.field == "containers")
    return next((each for each in own if each.state("terminated").get("exitCode")), None)


def evicted(case: Case) -> Finding | None:
    """Explain a workload whose pods are evicted, and then their replacements too."""
    recent = [
        each
        for each in case.workload.pods
        if (each.get("status") or {}).get("reason") == "Evicted"
        and case.facts.now - pod_state.finished_at(each) < RECENT
    ]
    if not recent:
        return None
    last, born = recent[0], case.facts.now - case.facts.age(recent[0])
    lived = pod_state.finished_at(last) - born
    is_replacement = any(pod_state.finished_at(each) <= born + 1 for each in recent[1:])
    active = map(case.facts.age, filter(pod_state.is_active, case.workload.pods))
    if not is_replacement or min(active, default=0) > 2 * lived + LIKELY:
        return None
    predicate = pod_summary.with_cause("keeps being evicted", last["status"].get("message"))
    remedy = Case(case.facts, case.workload, last).edit("Ask for what it uses, or use less")
    return case.finding("evicted", predicate, remedy)
