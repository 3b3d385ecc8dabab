"""Puts what went wrong in a round into words, with a remedy for each cause. Pure."""

import itertools
import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from podling.cluster.config.timings import PROFILES, Timings
from podling.drill import causes, drills
from podling.drill.causes import Blame, Suspect
from podling.drill.record import NEVER, REFUSED, Life, Record, Request
from podling.judging.report_text import counted

REMEDIES = {
    causes.NO_PRE_STOP: "Add a `preStop` sleep of at least {sleep} seconds, so that the pod serves "
    "until every node knows that it is leaving.",
    causes.CUT_OFF: "On SIGTERM, finish the requests in flight and close kept connections, and "
    "only then exit.",
    causes.IGNORES_SIGTERM: "Exit on SIGTERM. PID 1 needs a handler for that, and a shell "
    "must `exec` the server. If it needs more time, raise `terminationGracePeriodSeconds`.",
    causes.READY_TOO_SOON: "Add a readiness probe that passes only when the pod can serve.",
    causes.ONE_REPLICA: "Run at least two replicas, with a PodDisruptionBudget.",
    causes.RECREATE: "Use the strategy `RollingUpdate` instead of `Recreate`, with a "
    "`maxUnavailable` that is below the number of replicas.",
    causes.ONE_NODE: "Let the pods run on several nodes, and spread them with "
    "`topologySpreadConstraints`.",
    causes.NO_BUDGET: "Add a PodDisruptionBudget with `maxUnavailable: 1`.",
    causes.BUDGET_BLOCKS: "Let one PodDisruptionBudget select these pods, and let it allow an "
    "eviction: set `maxUnavailable: 1`, or run more replicas than its `minAvailable`.",
    causes.NO_RECONNECT: "When a connection fails or times out, resolve the name and reconnect.",
    causes.LOST_DATA: "Acknowledge a write only when it is on a persistent volume, and with "
    "failover, on a second replica (synchronous replication).",
}
IGNORABLE = sorted(REMEDIES.keys() - {causes.LOST_DATA} | {causes.UNKNOWN})
SHORT_GRACE_SECONDS = 3.0
NOTICING_SECONDS = 5.0
"""How much later than its grace period a busy cluster may notice a lost node."""
_GAPS = {
    causes.ONE_REPLICA: "It has only one replica.",
    causes.RECREATE: "Its rollout stopped all old pods before a new one was Ready.",
    causes.ONE_NODE: "All its replicas were on {node}.",
    causes.NO_BUDGET: "No disruption budget kept its last Ready pod from being evicted.",
}
_PHASES = {
    "ready": "was Ready",
    "unready": "was not Ready",
    "terminating": "was deleted",
    "signalled": "got SIGTERM",
}


@dataclass(slots=True)
class Finding:
    """One cause in one workload."""

    cause: str
    workload: str
    summary: str
    seen: list[str] = field(default_factory=list)
    remedy: str = ""
    lost: list[int] = field(default_factory=list)
    """The acknowledged values that are gone."""
    drills: list[str] = field(default_factory=list)
    """The drills that have shown it. The texts are about the first."""
    fault: str = ""
    repeat: str = ""


def remedy(finding: Finding, record: Record, lag: float) -> str:
    """Return the usual remedy for the cause, unless the round shows that it does not fit."""
    cause = finding.cause
    usual = REMEDIES.get(cause, "").format(sleep=math.ceil(lag) + 3)
    pods = [each for each in record.lives.values() if each.workload == finding.workload]
    if cause == causes.LOST_DATA and record.drill.kind not in drills.ABRUPT:
        for old, new in itertools.permutations(pods, 2):
            have_overlapped = record.began < new.created < old.gone < NEVER
            if have_overlapped and (shared := old.claims & new.claims):
                return (
                    f"{old.name} and {new.name} had the claim {min(shared)} at the same time. Use "
                    "a StatefulSet, or for rollouts the strategy `Recreate`."
                )
    if cause in (causes.ONE_REPLICA, causes.RECREATE) and any(each.claims for each in pods):
        return (
            "Two pods on one volume can destroy its data. Use the application's own replication, "
            f"or accept the outage with `--ignore {cause}`."
        )
    graces = [time - pod.signals[name] for pod in pods for name, time in pod.kills.items()]
    if cause == causes.IGNORES_SIGTERM and max(graces, default=NEVER) < SHORT_GRACE_SECONDS:
        return "Raise `terminationGracePeriodSeconds`, and make sure that it exits on SIGTERM."
    if cause == causes.UNKNOWN and record.drill.kind in drills.ABRUPT:
        return "If the application's own failover is meant to take longer, raise `--recovery`."
    return usual


def of_failures(record: Record) -> Iterator[Finding]:
    tracer = causes.Tracer(record)
    groups: dict[tuple[str, str], dict[Request, Blame]] = defaultdict(dict)
    for request in _forbidden_failures(record):
        blame = tracer.blame(request)
        groups[blame.cause, blame.workload][request] = blame
    for (cause, workload), group in sorted(groups.items(), key=lambda each: -len(each[1])):
        suspects = [each.suspect for each in group.values() if each.suspect]
        seen = errors(list(group))
        if cause in _GAPS and record.drill.kind in drills.ABRUPT:
            summary = f"{workload} had no Ready pod. {_GAPS[cause].format(node=record.node)}"
        elif cause in _GAPS:
            seconds = sum(end - start for start, end in record.gaps(workload))
            summary = (
                f"{counted(len(group), 'request')} failed while {workload} had no Ready pod for "
                f"{seconds:.1f} s. {_GAPS[cause].format(node=record.node)}"
            )
        elif cause == causes.UNKNOWN:
            is_outage = record.drill.kind in drills.ABRUPT
            summary = _unexplained(record, record.failures() if is_outage else [*group], suspects)
            seen += history(record)
        elif cause == causes.IGNORES_SIGTERM:
            summary = _killed(suspects[0].pod)
        else:
            summary = _at_pods(cause, suspects)
        if record.drill.kind in drills.ABRUPT:
            summary = f"Requests did not succeed again within {record.recovery:g} s: {summary}"
        yield Finding(cause, workload, summary, seen)


def weakness(record: Record) -> str:
    """Return why a workload had no Ready pod during an outage that was short enough."""
    for cause, workload, _ in map(causes.Tracer(record).blame, record.failures()):
        if cause == causes.ONE_REPLICA:
            return f"{workload} has only one replica"
        if cause == causes.ONE_NODE:
            return f"all replicas of {workload} were on {record.node}"
    return ""


def of_kills(record: Record) -> Iterator[Finding]:
    """SIGKILL cuts off whatever is in flight, even if no request of the drill happened to be."""
    for pod in record.lives.values():
        # The pods of a lost node may be removed, and do not get their grace period on its return.
        is_lost = record.drill.kind in drills.ABRUPT and pod.node == record.node
        if pod.kills and pod.first_ready != NEVER and not is_lost:
            yield Finding(causes.IGNORES_SIGTERM, pod.workload, _killed(pod))


def of_lost(record: Record, lost: Mapping[int, float]) -> Finding:
    """`lost` has the time at which each value was acknowledged."""
    when = _period(record, list(lost.values()))
    summary = f"The application lost {counted(len(lost), 'value')} that it had acknowledged {when}."
    seen = [f"the first is {min(lost)}, and the last is {max(lost)}", *history(record)]
    return Finding(causes.LOST_DATA, record.drill.workload, summary, seen, lost=sorted(lost))


def are_doubtful(record: Record, found: Sequence[Finding]) -> bool:
    """Return whether a busy machine alone could explain the findings, and a repeat can tell."""
    of_closings = (causes.CUT_OFF, causes.NO_PRE_STOP, causes.UNKNOWN)
    return (
        bool(found)
        and record.drill.kind != drills.COMMAND
        and all(each.cause in of_closings for each in found)
        and all(each.may_have_crossed for each in record.failures())
    )


def errors(failures: Sequence[Request]) -> list[str]:
    counts = Counter(f"{each.source}: {each.error}" for each in failures)
    return [f"{text} ({counted(count, 'time')})" for text, count in counts.most_common(3)]


def history(record: Record) -> list[str]:
    """Return what happened to the pods after the fault began."""
    events = [
        (time, f"{pod.name} {_PHASES[phase]}")
        for pod in record.lives.values()
        for time, phase in pod.phases()
        if time > record.began and phase in _PHASES
    ]
    if record.node and record.drill.kind in drills.ABRUPT and record.ended != NEVER:
        events.append((record.ended, f"{record.node} was brought back"))
    events.sort(key=lambda event: event[0])
    return [f"at {time - record.began:.1f} s, {text}" for time, text in events]


def outage(record: Record) -> float:
    """Return the time from the fault until the last request that failed."""
    return max([0.0, *(each.start - record.began for each in record.failures())])


def upstream_outage(record: Record, timings: Timings) -> float | None:
    """Estimate the outage after the loss of a node, with upstream's waits in place of ours."""
    seconds = outage(record)
    if record.drill.kind not in (drills.KILL_NODE, drills.CUT_NODE):
        return None
    upstream = PROFILES["upstream"]
    if seconds < timings.node_monitor_grace_period / 2:  # It did not wait for Kubernetes.
        return seconds
    new = [each for each in record.lives.values() if record.began < each.created < record.ended]
    if new and weakness(record):
        return seconds + eviction_delay(upstream) - eviction_delay(timings)
    if seconds > timings.node_monitor_grace_period + record.lag + NOTICING_SECONDS:
        return None  # It waited for something else, such as the application's own failover.
    return max(seconds, upstream.node_monitor_grace_period + record.lag)


def eviction_delay(timings: Timings) -> float:
    return timings.node_monitor_grace_period + timings.default_toleration


def _forbidden_failures(record: Record) -> list[Request]:
    kind = record.drill.kind
    failures = [each for each in record.failures() if each.end < record.judged_until]
    if kind in drills.ABRUPT:
        failures = [each for each in failures if each.start > record.began + record.recovery]
    if kind in (drills.KILL_NODE, drills.CUT_NODE):
        # The node's return is an event of its own, with the same time to recover.
        return [e for e in failures if not record.ended <= e.end <= record.ended + record.recovery]
    return [] if kind == drills.RESTART_ALL else failures


def _at_pods(cause: str, suspects: Sequence[Suspect]) -> str:
    """Describe the failures at the first pod, and count those at its siblings."""
    pod = suspects[0].pod
    own = [each for each in suspects if each.pod is pod]
    last = max(each.time for each in own)
    were = "was" if len(own) == 1 else "were"
    is_refusing = 2 * sum(each.failure == REFUSED for each in own) > len(own)
    verb = f"{were} refused by" if is_refusing else "failed at"
    if cause == causes.NO_PRE_STOP:
        span = max(0.1, last - pod.signalled)
        text = f"in the {span:.1f} s after its SIGTERM, while it was still an endpoint."
        if own[0].failure == causes.UNSEEN:
            verb = "probably failed at"
    elif cause == causes.READY_TOO_SOON:
        span = max(0.1, last - pod.ready_since(last + causes.SLACK))
        text = f"for up to {span:.1f} s after it had become Ready."
    else:
        verb = f"{were} cut off by"
        text = "on open connections after its SIGTERM."
    if others := len(suspects) - len(own):
        text += f" Another {others} failed the same way at other pods."
    return f"{counted(len(own), 'request')} {verb} {pod.name} {text}"


def _killed(pod: Life) -> str:
    container, time = next(iter(pod.kills.items()))
    return (
        f"The container {container} of {pod.name} still ran "
        f"{time - pod.signals[container]:.0f} s after its SIGTERM, and was killed at the "
        "end of its grace period."
    )


def _unexplained(record: Record, failures: Sequence[Request], suspects: Sequence[Suspect]) -> str:
    pods = ", ".join(sorted({each.pod.name for each in suspects}))
    where = f" at {pods}" if pods else ""
    when = _period(record, [each.start for each in failures])
    return f"{counted(len(failures), 'request')} failed{where} {when}. The cause is unknown."


def _period(record: Record, times: Sequence[float]) -> str:
    first, last = (
        f"{abs(time - record.began):.1f} s {'before' if time < record.began else 'after'}"
        for time in (min(times), max(times))
    )
    if first != last and (min(times) < record.began) == (max(times) < record.began):
        first = first.split()[0]
    period = first if first == last else f"from {first} to {last}"
    return f"{period} the start of the fault"
