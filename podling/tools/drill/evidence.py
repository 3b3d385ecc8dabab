"""Decides whether a round has tested anything: its fault happened, and pods served it. Pure."""

from collections.abc import Iterable, Iterator

from podling.cluster.state import sightings
from podling.tools.drill import causes, drills
from podling.tools.drill.client_script import BUSY_PAGE_SECONDS
from podling.tools.drill.record import NEVER, WRITE, PodHistory, Record

LOAD = "load"
"""The placeholder address for the client pod, and for any caller that is not a pod."""


def calls(record: Record) -> set[tuple[str, str]]:
    """Return the observed connections to pods, as pairs of caller and callee addresses."""
    pods = {each.address for each in record.lives.values() if each.address} | record.pod_addresses
    found = {(LOAD, each.peer) for each in record.client.connections}
    found |= {(LOAD, each.peer) for each in record.requests if each.status}
    for each in record.traffic:
        caller = each.client.partition(":")[0]
        if each.kind != sightings.REFUSED:
            found.add((caller if caller in pods else LOAD, each.address))
    for life in record.lives.values():
        for port, peer, _ in life.interior.connections:
            if peer in pods:  # Otherwise it may be a probe.
                is_called = port in life.interior.listening
                found.add((peer, life.address) if is_called else (life.address, peer))
    return {(caller, called) for caller, called in found if called in pods}


def reached_workloads(record: Record, first: Iterable[str] | None = None) -> set[str]:
    """Return the workloads reachable from the load, or from the addresses `first` if given.

    Calls count in both directions, because a worker fetches what was written to its queue.
    """
    seen = calls(record)
    if first is None:
        first = (called for caller, called in seen if caller == LOAD)
    reached = set(first)
    links = [set(each) for each in seen if LOAD not in each]
    while new := {address for link in links if link & reached for address in link} - reached:
        reached |= new
    own = {each.workload for each in record.lives.values() if each.address in reached}
    return own | record.reached_before


def responding_addresses(record: Record, source: str) -> set[str]:
    """Return the addresses that the responses to a URL have come from."""
    requests = [each for each in record.requests if each.source == source]
    clients = {f"{record.client_address}:{each.port}" for each in requests}
    statuses = {each.status for each in requests if each.status}
    proxied = (e.address for e in record.traffic if e.client in clients or e.status in statuses)
    return {*proxied, *(each.peer for each in requests)}


def is_worker(record: Record, workload: str) -> bool:
    """Return whether its pods only call others, and so cannot be where values are stored."""
    if workload in record.needed:
        return record.needed[workload]
    own = {each.address for each in record.lives.values() if each.workload == workload}
    seen = calls(record)
    is_calling = any(caller in own for caller, _ in seen)
    return is_calling and not any(called in own for _, called in seen)


def is_dependency(record: Record) -> bool:
    """Return whether the pods of another workload have called those of the drilled one, or may."""
    owners = {each.address: each.workload for each in record.lives.values()}
    drilled = record.drill.workload
    callers = {owners.get(one) for one, called in calls(record) if owners.get(called) == drilled}
    return bool(callers - {drilled, None}) or has_only_unseen_callers(record)


def has_only_unseen_callers(record: Record) -> bool:
    """Return whether pods on other machines may call the drilled workload, and nobody here did."""
    drilled = record.drill.workload
    lives = record.lives.values()
    remote = {each.address for each in lives if each.is_elsewhere}
    own = {each.address for each in lives if each.workload == drilled}
    is_called_here = any(called in own and one not in remote for one, called in calls(record))
    return drilled in record.called and bool(remote - own) and not is_called_here


def shutdown_coverage(record: Record, sources: set[str]) -> Iterator[tuple[str, bool]]:
    """Yield (workload, is_tested) for the slow requests to pods that were later stopped.

    A request has tested graceful shutdown if it was in flight at SIGTERM, or if the server had
    closed its keep-alive connection before the signal.
    """
    served = [each for each in record.requests if not each.failure]
    slow = sources - {each.source for each in served if each.end - each.start < BUSY_PAGE_SECONDS}
    tracer = causes.Tracer(record)
    latest: dict[int, PodHistory] = {}
    for each in served:
        if each.source not in slow or not (endpoint := tracer.endpoint(each)):
            continue
        pod = endpoint.pod
        for time in pod.signals.values():
            yield pod.workload, each.start < time < each.end - BUSY_PAGE_SECONDS / 2
        left = latest.get(each.sender, pod)
        if each.sender and left is not pod and each.end < left.signalled < NEVER:
            yield left.workload, True
        latest[each.sender] = pod


def survivors(record: Record) -> list[PodHistory]:
    """Return the pods of the drilled workload from before the fault that were not deleted."""
    before = record.ready(record.drill.workload, record.began)
    return [each for each in before if each.deleted == NEVER]


def why_inconclusive(record: Record) -> str:
    """Return why a round without findings is inconclusive, or "" if it has passed."""
    if not reached_workloads(record) and (why := _why_unneeded(record)):
        return why
    if record.drill.kind == drills.ROLLOUT and (left := survivors(record)):
        return f"{left[0].name} was not replaced"
    is_gentle = record.drill.kind in (drills.ROLLOUT, drills.EVICT, drills.DRAIN)
    if is_gentle and not record.failures() and has_only_unseen_callers(record):
        return (
            "no call to it was seen on this machine; other machines hide failing pods, so run "
            "this drill on a machine that has one of its callers, or add a --url for it"
        )
    return "" if has_changed(record) else "it has changed no pod and no endpoint"


def _why_unneeded(record: Record) -> str:
    """Without traffic at a pod, the fault must have hit a workload that the values need."""
    has_values = any(each.source == WRITE for each in record.requests)
    drilled = record.drill.workload
    # A Service may be called unseen. Without one, a write may have failed for any other reason.
    if record.failures() and (not has_values or record.called & record.affected_workloads()):
        return ""
    if not has_values:
        return (
            "no request was seen to reach a pod of the application; call one of its Services, or "
            "give a --write that makes work for it and a --read that prints the results"
        )
    needed = record.needed.keys() & ({drilled} if drilled else record.affected_workloads())
    if not needed:
        where = ", and run the drill on the machine that has all its pods" * bool(record.own_node)
        return (
            "no request was seen to reach a pod, and the values were not seen to depend on "
            f"{drilled or 'a workload that was hit'}; let --read print what it makes of each "
            f"value, not what --write has stored{where}"
        )
    is_lost = record.drill.kind in (drills.KILL_NODE, drills.CUT_NODE)
    if not any(
        min(each.deleted, each.restarted) != NEVER or (is_lost and each.node == record.node)
        for name in needed
        for each in record.ready(name, record.began)
    ):
        return f"no pod of {min(needed)} was stopped; see `kubectl get events`, and repeat it"
    return ""


def has_changed(record: Record) -> bool:
    times = (time for each in record.lives.values() for time, _ in each.phases())
    return record.is_disrupted or any(time > record.began for time in times)


def remarks(record: Record) -> Iterator[str]:
    """Yield caveats about a round that has passed."""
    workload = record.drill.workload
    needed = reached_workloads(record) | record.needed.keys()
    if workload and not record.failures() and workload not in needed:
        where = ", as far as this machine sees" if record.own_node else ""
        yield f"the requests do not seem to depend on {workload}{where}"
    if record.quiet and record.failures():
        yield f"requests failed {record.quiet:.0f} s after a restart without traffic"
    if record.drill.kind == drills.KILL_NODE and record.own_node:
        yield "milder than a dead machine: connections were closed, and proxies could fail over"
    elif record.drill.kind in (drills.KILL_NODE, drills.CUT_NODE):
        own = record.ready(workload, record.began)
        lost = [each for each in own if each.node == record.node]
        has_callers = any(map(record.callers, own))
        if has_callers and not any(c.node != record.node for e in lost for c in record.callers(e)):
            yield "no pod on another node had a connection open to the lost one"
