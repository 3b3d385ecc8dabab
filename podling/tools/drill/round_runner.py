"""One round of a drill: the fault, the wait for recovery, and the findings."""

import contextlib
from collections.abc import Sequence
from http import HTTPStatus

from podling.cluster.waiting import Deadline
from podling.kube import kinds
from podling.kube.objects import errors, meta, timestamps
from podling.kube.objects.meta import Object
from podling.tools.drill import (
    causes,
    client,
    drills,
    evidence,
    facts,
    findings,
    inspector,
    workloads,
)
from podling.tools.drill.findings import Finding
from podling.tools.drill.load import CATCH_UP_SECONDS, Load, RunContext
from podling.tools.drill.observer import OutOfTime
from podling.tools.drill.record import NEVER, PodHistory, Record
from podling.tools.drill.scenario import DrillError
from podling.tools.judging import known_secrets

RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"
CONTROL_SECONDS = 30.0
"""The longest control period without a fault, which must pass before reporting an unknown cause."""
_REFUSALS = (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.INTERNAL_SERVER_ERROR)
"""The statuses of an eviction that a budget forbids, and of one that has several budgets."""


class RoundRunner:
    """Carries out a round once. It raises LauncherError, ApiError and OutOfTime."""

    def __init__(self, context: RunContext, record: Record, pods: Sequence[Object]) -> None:
        """`pods` are those that the drill is to hit."""
        self._context = context
        self._observer = context.observer
        self._record = record
        self._pods = pods
        self._load = Load(context, record)
        self.findings: list[Finding] = []
        self.has_recovered = False
        self.doubt = ""
        """Why the round is inconclusive if it has no findings, or ""."""

    def run(self) -> None:
        record = self._record
        act = {
            drills.ROLLOUT: self._roll_out,
            drills.EVICT: self._evict_in_turn,
            drills.DRAIN: self._drain,
            drills.CRASH: self._crash,
            drills.KILL_NODE: self._lose_node,
            drills.CUT_NODE: self._lose_node,
            drills.RESTART_ALL: self._restart_all,
            drills.COMMAND: self._run_command,
        }[record.drill.kind]
        self._context.faults.lag(record.lag)
        with self._load.running():
            earlier_events = self._observer.warnings()
            machines = self._observer.ready_nodes() if record.own_node else []
            record.began = self._context.clock()
            try:
                act()
                self._context.faults.restore()
                record.ended = self._context.clock()
                self.has_recovered = self._recover()
                if self.has_recovered and record.drill.kind == drills.ROLLOUT:
                    self._replace_survivors()
            except OutOfTime:
                self._wind_down()
                self._add_facts(earlier_events)
                raise
            self._collect_findings()
            self._check_still_ready(machines)
            self._add_facts(earlier_events)

    def _check_still_ready(self, nodes: Sequence[str]) -> None:
        """Raise DrillError if another node was lost, which is not the application's fault."""
        if nodes and (lost := set(nodes) - {*self._observer.ready_nodes(), self._record.node}):
            self.findings.clear()
            raise DrillError(f"{min(lost)} was lost, but not by the drill; see: podling status")

    def _collect_findings(self) -> None:
        record = self._record
        explained = list(findings.of_failures(record))
        self.findings += findings.of_restarts(record)
        if self.findings:  # The earlier findings account for failures without a known cause.
            explained = [each for each in explained if each.cause != causes.UNKNOWN]
        self.doubt = evidence.why_inconclusive(record)
        if any(each.cause == causes.UNKNOWN for each in explained) and self._fails_by_itself():
            explained = []
            self.doubt = "requests also fail without a fault; try a lower --rate"
        self.findings += [*findings.of_resets(record), *explained, *findings.of_kills(record)]
        self._context.shell.secrecy.add(known_secrets.read(self._observer.api))
        self.findings = [findings.with_changes(each, record) for each in self.findings]
        lost = self._load.lost_values() if self.has_recovered else {}
        if lost and record.judged_until == NEVER:
            self.findings.insert(0, findings.of_lost(record, lost))
        elif lost:
            self.doubt = "values are missing, perhaps because the drill restarted other pods"
            self.findings[0].seen.append(self.doubt)

    def _add_facts(self, earlier_events: list[Object]) -> None:
        """Attach Events, logs and storage details to the findings.

        Secrets are redacted before any truncation, since a partial value would not be recognized.
        """
        record = self._record
        secrecy = self._context.shell.secrecy
        if not self.findings:
            return
        secrecy.add(known_secrets.read(self._observer.api))
        events = [each for each in self._observer.warnings() if each not in earlier_events]
        events = [each | {"message": secrecy.output(each.get("message", ""))} for each in events]
        texts = self._load.logs.read()
        logs = {key: secrecy.output(texts[key]) for key in texts if key[0] in record.lives}
        for finding in self.findings:
            if finding.cause == causes.UNKNOWN or not finding.pod:
                finding.absent = facts.absences(record)
            finding.events = facts.warnings(e for e in events if not client.is_subject_of(e))
            finding.logs = facts.log_lines(finding, record, logs)
            if finding.cause == causes.LOST_DATA:
                finding.storage = secrecy.hide(list(facts.storage(record)))

    def _fails_by_itself(self) -> bool:
        """Keep the load up without a fault, and return whether a request fails."""
        record = self._record
        since = record.now
        seconds = min(2 * (since - record.began), CONTROL_SECONDS)
        return self._load.wait(lambda: record.failures(since), seconds)

    def _wind_down(self) -> None:
        """End the fault after the budget ran out. Raise DrillError unless requests recover."""
        record = self._record
        if not record.requests:  # The round was still quiet.
            return
        self._observer.budget = Deadline(NEVER)
        self._context.faults.restore()
        since = record.ended = self._context.clock()
        if not self._load.wait(
            lambda: self._load.has_been_calm(since + record.lag), record.recovery
        ):
            seen = "; ".join(findings.errors(record.failures(since)))
            raise DrillError(f"the application was failing when the time budget ran out: {seen}")
        self.findings += findings.of_failures(record)

    def _replace_survivors(self) -> None:
        """An operator may undo the annotation that restarts its pods. Delete those one by one."""
        for life in evidence.survivors(self._record):
            if self.has_recovered:
                self._record.is_restart_undone = True
                self._record.fault = f"a restart of {life.workload} by deleting one pod at a time"
                self._delete([pod for pod in self._observer.pods if meta.name(pod) == life.name])
                self.has_recovered = self._recover()

    def _roll_out(self) -> None:
        name = self._record.drill.workload
        self._record.fault = f"a rolling restart of {name}"
        if self._record.lag != self._context.scenario.lag:
            self._record.fault += ", without lag"
        kind, own_name = name.split("/")
        stamp = {RESTARTED_AT: timestamps.format_micro_time(self._record.began)}
        self._observer.api.request(
            "PATCH",
            workloads.KINDS[kind].path(self._context.scenario.namespace, own_name),
            {"spec": {"template": {"metadata": {"annotations": stamp}}}},
            content_type="application/merge-patch+json",
        )

    def _evict_in_turn(self) -> None:
        """Evict the pods one by one, like a node upgrade, without waiting for replacements."""
        record = self._record
        workload = self._observer.workloads[record.drill.workload]
        record.fault = f"the eviction of one pod of {workload.name} after another"
        for pod in self._pods:
            if not self._evict([pod]):
                return
            is_replaced = len(record.ready(workload.name, record.now)) >= workload.replicas
            if is_replaced and not workload.has_roles:
                return  # Further evictions would only repeat this one.

    def _drain(self) -> None:
        node = self._record.node
        self._record.fault = f"a drain of {node}"
        self._context.faults.cordon(node)
        self._evict(drills.pods_to_drain(self._observer.pods_on(node)))

    def _evict(self, pods: Sequence[Object]) -> bool:
        """Retry the evictions until the pods are gone, and return whether they are."""
        record = self._record
        refusals = {meta.uid(pod): "" for pod in pods}
        restless = record.now

        def is_over() -> bool:
            nonlocal restless
            for pod in pods:
                if refusals.pop(meta.uid(pod), None) is not None and (
                    why := self._request_eviction(pod)
                ):
                    refusals[meta.uid(pod)] = why
            if self._observer.why_unhealthy():
                restless = record.now
            if refusals:  # With all pods healthy, waiting longer would not change the budget.
                return record.now - restless > CATCH_UP_SECONDS
            return set(map(meta.uid, pods)).isdisjoint(map(meta.uid, self._observer.pods))

        has_ended = self._load.wait_while_progressing(is_over)
        if not has_ended:
            self._report_stuck("The eviction did not end", list(refusals.values()))
        for pod in pods if has_ended else ():
            if why := refusals.get(meta.uid(pod)):
                summary = f"{meta.name(pod)} cannot be evicted although all pods are Ready, so a "
                summary += "drain of its node never ends."
                workload = workloads.owner(pod)
                self.findings.append(Finding(causes.BUDGET_BLOCKS, workload, summary, [why]))
        return has_ended and not refusals

    def _request_eviction(self, pod: Object) -> str:
        """Request an eviction, and return why it was refused."""
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": meta.name(pod)},
            "deleteOptions": {"preconditions": {"uid": meta.uid(pod)}},
        }
        try:
            self._observer.api.request("POST", f"{_path(pod)}/eviction", eviction)
        except errors.NotFound, errors.Conflict:
            pass  # It is gone already.
        except errors.ApiError as error:
            if error.code not in _REFUSALS:
                raise
            return " ".join([error.message, *(each["message"] for each in error.causes)])
        return ""

    def _crash(self) -> None:
        (pod,) = self._pods
        life = self._record.lives[meta.uid(pod)]
        restarts = life.restarts
        self._record.fault = f"a crash of {life.name}"
        self._context.injector.kill(f"pod/{life.name}", meta.namespace(pod))
        self._load.wait_while_progressing(lambda: life.restarts > restarts or life.deleted != NEVER)

    def _lose_node(self) -> None:
        """Kill or partition the node, and wait until the application recovers or times out."""
        record = self._record
        limit = record.began + record.recovery
        endpoints = self._observer.endpoints()
        record.is_disrupted = True
        if record.drill.kind == drills.KILL_NODE:
            record.fault = f"the death of {record.node} with {meta.name(self._pods[0])}"
            self._context.faults.kill(record.node)
        else:
            record.fault = f"a cut of {record.node} with {meta.name(self._pods[0])}"
            self._context.faults.cut(record.node)
        lives = [each for each in record.lives.values() if each.node == record.node]
        has_roles = self._observer.workloads[record.drill.workload].has_roles

        def is_over() -> bool:
            if record.failures(limit):
                return True
            is_noticed = all(each.ready_since(record.now) == NEVER for each in lives)
            # A primary that is cut off serves on until it is deposed, and only then loses data.
            is_early = has_roles and record.drill.kind == drills.CUT_NODE and not record.failures()
            if is_noticed and not is_early and self._load.is_calm():
                return True
            return self._load.has_been_calm(limit)

        self._load.wait(is_over, NEVER)
        if record.failures(limit):
            served = {service for service, _ in self._observer.endpoints()}
            for lost in lives:
                if services := {each for each in served if (each, lost.address) in endpoints}:
                    self._find_dead_connections(lost, services)

    def _find_dead_connections(self, lost: PodHistory, services: set[str]) -> None:
        """Report the pods that stay connected to a lost pod despite other ready endpoints."""
        record = self._record
        pods = {meta.name(each): each for each in self._observer.pods}
        for caller in record.callers(lost):
            if caller.node == record.node or caller.name not in pods:
                continue
            present = inspector.inspect(self._context.layout, pods[caller.name]).connections
            kept = {each.peer for each in present & caller.interior.connections if each.is_open}
            if kept & {lost.address, *services}:
                summary = (
                    f"Requests did not succeed again within {record.recovery:g} s: {caller.name} "
                    f"kept its connection to the lost {lost.name}, although other pods were Ready."
                )
                seen = findings.errors(record.failures())
                self.findings.append(
                    Finding(causes.DEAD_CONNECTION, caller.workload, summary, seen)
                )

    def _restart_all(self) -> None:
        whose = self._record.drill.workload or "the namespace"
        self._record.fault = f"a restart of all pods of {whose} at once"
        self._delete(self._pods)
        if self._record.quiet:
            self._record.fault += ", without traffic"
            self._load.end_quiet()

    def _delete(self, pods: Sequence[Object]) -> None:
        for pod in pods:
            with contextlib.suppress(errors.NotFound):
                self._observer.api.request("DELETE", _path(pod))

    def _run_command(self) -> None:
        text = self._record.drill.command
        self._record.fault = f"the command: {self._context.shell.secrecy.command(text)}"
        endpoints = self._observer.endpoints()
        before = self._observer.settings()
        if error := self._load.finish(self._context.shell.start("--command", text)):
            raise DrillError(f"--command failed with {error}")
        after = self._observer.settings()
        self._record.changes = [key for key in before if before[key] != after.get(key)]
        self._observer.workloads.clear()  # It may have changed how many pods an operator keeps.

        def has_effect() -> bool:
            self._record.is_disrupted |= self._observer.endpoints() != endpoints
            return evidence.has_changed(self._record) or bool(self._record.failures())

        self._load.wait(has_effect, CATCH_UP_SECONDS)  # An operator may take time to act on it.

    def _recover(self) -> bool:
        """Wait until the pods are healthy and requests succeed, and return whether they do."""
        record = self._record
        timeout = self._context.scenario.timeout
        if record.node and not self._load.wait(
            lambda: record.node in self._observer.ready_nodes(), timeout
        ):
            raise DrillError(f"{record.node} did not come back; see: podling status")

        def are_back() -> bool:
            own = self._observer.workloads
            return not any(
                own[name].why_unhealthy() for name in record.affected_workloads() & own.keys()
            )

        patience = timeout if record.drill.kind == drills.RESTART_ALL else record.recovery
        while self._load.wait_while_progressing(are_back):
            if self._becomes_healthy(patience):
                return True
            if are_back():
                if self._restart_clients():
                    return True
                break
            if record.now - record.ended > timeout + patience:  # Its pods keep coming and going.
                break
        self._report_stuck("The application did not recover", findings.errors(record.failures()))
        return False

    def _becomes_healthy(self, seconds: float) -> bool:
        """Return whether the pods and requests recover within `seconds` plus the lag."""
        record = self._record
        limit = record.now + record.lag + seconds

        def is_decided() -> bool:
            if self._observer.why_unhealthy():
                return record.now > limit
            return self._load.is_calm() or bool(record.failures(limit))

        self._load.wait(is_decided, NEVER)
        return not self._observer.why_unhealthy() and not record.failures(limit)

    def _restart_clients(self) -> bool:
        """Restart the stateless workloads in turn, to find one that has failed to reconnect."""
        record = self._record
        hit = record.affected_workloads()
        seconds = record.now - max(t for each in record.lives.values() for t, _ in each.readiness)
        recent = record.failures()[-20:]
        tracer = causes.Tracer(record)
        failing = {each.pod.workload for request in recent for each in tracer.suspects(request)}
        candidates = [each for each in self._observer.workloads.values() if not each.has_roles]
        record.judged_until = record.now
        for workload in sorted(candidates, key=lambda each: each.name not in failing):
            old = [p for p in workload.pods if record.lives[meta.uid(p)].created < record.began]
            if old and (servers := sorted(hit - {workload.name})):
                self._delete(old)
                self._load.wait_while_progressing(lambda: not self._observer.why_unhealthy())
                if self._becomes_healthy(causes.SLACK):
                    summary = (
                        f"Requests still failed {seconds:.0f} s after {' and '.join(servers)} had "
                        f"come back, and succeeded once the pods of {workload.name} were restarted."
                    )
                    seen = findings.errors(record.failures())
                    self.findings.append(Finding(causes.NO_RECONNECT, workload.name, summary, seen))
                    return True
        return False

    def _report_stuck(self, what: str, seen: list[str]) -> None:
        record = self._record
        reason = self._observer.why_unhealthy() or "requests fail although all pods are Ready"
        if "exceeded quota" in reason and self._context.scenario.url:
            raise DrillError(f"{reason}. {client.QUOTA}")
        summary = f"{what} in {record.now - record.began:.0f} s: {reason}."
        seen = [*seen, *findings.history(record)]
        troubled = (each.name for each in self._observer.workloads.values() if each.why_unhealthy())
        workload = record.drill.workload or next(troubled, "")
        self.findings.append(Finding(causes.STUCK, workload, summary, seen))


def _path(pod: Object) -> str:
    return kinds.POD.path(meta.namespace(pod), meta.name(pod))
