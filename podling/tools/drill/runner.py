"""Goes through the drills of a namespace, one at a time, and gathers the report."""

import contextlib
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from podling.aiokit.system import ids
from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.config.timings import PROFILES
from podling.cluster.errors import LauncherError
from podling.cluster.network import addresses
from podling.cluster.state import clock_file
from podling.cluster.state.faults import KILL, LAG, LINK_KINDS, PAUSE
from podling.cluster.waiting import Deadline
from podling.kube import kinds
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import ApiError
from podling.launcher.chaos.injector import Injector
from podling.launcher.checks import applications
from podling.launcher.local_cluster import LocalCluster
from podling.launcher.machine_ports import MachinePorts
from podling.tools.drill import calibration, causes, client, drills, findings, machines
from podling.tools.drill.command_loops import Ledger, Shell
from podling.tools.drill.dependence import Experiment
from podling.tools.drill.drill_faults import DrillFaults
from podling.tools.drill.drills import Drill
from podling.tools.drill.load import RunContext
from podling.tools.drill.observer import Observer, OutOfTime
from podling.tools.drill.reach import ONE_MACHINE
from podling.tools.drill.record import WRITE, Record
from podling.tools.drill.report import Outcome, Report
from podling.tools.drill.round_runner import RoundRunner
from podling.tools.drill.rounds import Rounds
from podling.tools.drill.scenario import DrillError, Scenario
from podling.tools.drill.tally import Tally
from podling.tools.judging import commands, known_secrets
from podling.tools.preview.secrecy import Secrecy
from podling.tools.preview.spellings import LENGTH_MIN
from podling.tools.ui.export_of_test import Recording

RECOVERY_SECONDS = 30.0
"""The default time to recover with local timings. Other timings add their longer waits."""
HEALTHY_SECONDS = 30.0
"""How long an application that was just installed may take to become healthy."""
REPEATED = (
    "it was repeated, since a request may have failed only because the server was just closing an "
    "idle connection"
)


class Runner:
    """Runs once. `report` and `progress` are valid at any time, also after KeyboardInterrupt."""

    def __init__(
        self,
        launcher: LocalCluster,
        scenario: Scenario,
        repeat: Callable[[str], str],
        clock: Callable[[], float],
    ) -> None:
        """`repeat` returns the command that runs only the drill with the given ID."""
        self._launcher = launcher
        self._scenario = scenario
        self._clock = clock
        self._secrecy = Secrecy()
        self._reach = ONE_MACHINE
        self._ledger = Ledger(scenario.write, clock())
        values = [one.partition(":")[2] for each in scenario.requests() for one in each.header]
        words = (word.encode() for value in values for word in value.split()[-1:])
        self._secrecy.add(word for word in words if len(word) >= LENGTH_MIN)
        kubectl = [*launcher.layout.program(), "kubectl"]
        self._tally = Tally(scenario, self._secrecy, repeat, kubectl)
        self.report = self._tally.report
        self.progress = "checking that the application is healthy"

    def run(self) -> Report:
        start = self._clock()
        try:
            if wrong := set(self._scenario.ignore) - causes.IGNORABLE:
                known = ", ".join(sorted(causes.IGNORABLE))
                raise DrillError(f"--ignore takes one of {known}; but got {min(wrong)!r}")
            observer = self._observe()
            planned = drills.plan(
                observer.workloads.values(),
                self._scenario,
                moves_volumes=observer.has_moving_volumes(),
            )
            self.report.drills = [Outcome(each.id) for each in planned]
            self._await_health(observer)
            with self._recording_timeline(observer.api), self._context(observer) as context:
                self._run_all(context, planned)
        except OutOfTime:
            self._tally.give_up("the time budget ran out")
        except (LauncherError, ApiError) as error:
            self.report.error = self._secrecy.output(str(error))
        finally:
            self.report.seconds = self._clock() - start
        self._tally.close()
        return self.report

    def _observe(self) -> Observer:
        cluster = self._launcher.load()
        self._reach = machines.reach(self._launcher.layout, cluster)
        if cluster.in_memory or not cluster.nodes:
            raise DrillError(
                "this cluster has only hollow nodes, whose pods run no programs; drills need real "
                "nodes, as from a plain `podling up` on Linux"
            )
        if not self._launcher.running():
            raise DrillError("the cluster is down; start it with: podling up")
        for fault in Injector(self._launcher, ids.system_rng()).list():
            if fault.kind in (*LINK_KINDS, LAG, KILL, PAUSE) and not fault.by_drill:
                name = f" {fault.target}" if fault.kind in (KILL, PAUSE) else ""
                raise DrillError(
                    f"a fault is in force that would be blamed on the application: {fault}; "
                    f"end it with: podling chaos heal{name}"
                )
        # No drill harms a replica, so connections can be kept.
        api = AdminClient(
            cluster.api_url, AdminClient.of(self._launcher.layout).tls, one_server=True
        )
        api.request("GET", kinds.NAMESPACE.path(name=self._scenario.namespace))
        if cluster.machine is not None:
            machines.check_no_other_drill(self._launcher.layout, api)
        self._secrecy.add(known_secrets.read(api))
        observer = Observer(
            api, self._scenario.namespace, cluster.cluster_domain, Deadline(self._scenario.budget)
        )
        observer.refresh()
        return observer

    def _await_health(self, observer: Observer) -> None:
        hollow = set(self._launcher.load().hollow_node_names)

        def is_healthy() -> bool:
            observer.refresh()
            for pod in observer.pods:
                if (node := pod_state.node_name(pod)) in hollow:
                    raise DrillError(f"{meta.name(pod)} runs no program: {node} is a hollow node")
            return not observer.why_unhealthy()

        if not observer.wait(is_healthy, min(HEALTHY_SECONDS, self._scenario.timeout)):
            why = "\n".join([observer.why_unhealthy(), *self._diagnose()])
            raise DrillError(f"the application is unhealthy without a fault: {why}")

    def _diagnose(self) -> Iterator[str]:
        """Yield what `podling status` would say about the namespace."""
        layout = self._launcher.layout
        now = self._clock() + clock_file.load(layout)
        found = applications.examine(layout, self._launcher.load(), now)
        for each in applications.aimed_at(layout, found.without_excuses()).findings:
            if each.subject.namespace == self._scenario.namespace:
                yield f"{each.summary} {each.remedy}"

    @contextlib.contextmanager
    def _context(self, observer: Observer) -> Iterator[RunContext]:
        scenario = self._scenario
        with (
            tempfile.TemporaryDirectory(
                prefix="drill-", dir=self._launcher.layout.root / "run"
            ) as logs,
            DrillFaults(self._launcher, scenario.namespace) as faults,
        ):
            yield RunContext(
                scenario=scenario,
                layout=self._launcher.layout,
                observer=observer,
                faults=faults,
                injector=Injector(self._launcher, ids.system_rng()),
                shell=Shell(self._environment(observer), scenario.cwd, Path(logs), self._secrecy),
                ledger=self._ledger,
                clock=self._clock,
                reach=self._reach,
            )

    def _environment(self, observer: Observer) -> dict[str, str]:
        """Return the commands' environment, with Service variables in place of cluster DNS."""
        layout = self._launcher.layout
        cluster = self._launcher.load()
        hosts = addresses.unproxied(cluster)
        ports = MachinePorts(layout, cluster)
        environment = {}
        for service in observer.items(kinds.SERVICE):
            prefix = meta.name(service).upper().replace("-", "_")
            address = service["spec"].get("clusterIP", "None")
            # Clients would switch to their in-cluster configuration.
            if address != "None" and prefix != "KUBERNETES":
                first = service["spec"]["ports"][0]
                address, port = ports.from_shell(address, first["port"], first["protocol"])
                # wget, urllib and older versions of curl do not support CIDRs in NO_PROXY.
                hosts.append(address)
                environment[f"{prefix}_SERVICE_HOST"] = address
                environment[f"{prefix}_SERVICE_PORT"] = str(port)
        return commands.environment_for(layout.kubeconfig, layout.root / "run", hosts) | environment

    @contextlib.contextmanager
    def _recording_timeline(self, api: AdminClient) -> Iterator[None]:
        """Afterwards, write the timeline if it is wanted or there are findings."""
        recording = None
        with self._noting_timeline_errors():
            recording = Recording(api, self._launcher.layout.kubeconfig)
        try:
            yield
        finally:
            if recording is not None:
                with contextlib.closing(recording), self._noting_timeline_errors():
                    self._export(recording)

    @contextlib.contextmanager
    def _noting_timeline_errors(self) -> Iterator[None]:
        try:
            yield
        except (LauncherError, ApiError, OSError) as error:
            self.report.timeline_error = str(error)

    def _export(self, recording: Recording) -> None:
        if self._tally.charts and (self.report.findings or self._scenario.timelines):
            self.progress = "writing the timeline"
            directory = self._scenario.timelines or tempfile.mkdtemp(prefix="podling-drill-")
            title = f"Drills in {self._scenario.namespace}"
            self.report.timeline = recording.export(
                Path(directory),
                title,
                lambda obj: self._secrecy.object(client.without_requests(obj)),
                {"drills": self._tally.charts},
            )

    def _run_all(self, context: RunContext, planned: Sequence[Drill]) -> None:
        self.progress = "trying the requests without a fault"
        self.report.notes = self._secrecy.hide(calibration.calibrate(context, self._recovery()))
        self.report.unseen = list(calibration.unseen_commands(context, self._recovery()))
        if self._scenario.write and (not context.reached or WRITE in self.report.unseen):
            self._find_needed(context, planned)
        for drill, outcome in zip(planned, self.report.drills, strict=True):
            if not self._run_drill(context, drill, outcome):
                self._tally.give_up(f"the application did not come back from {drill.id}")
                if self.report:  # The user ignores its cause.
                    raise DrillError(f"the application is still failing after {drill.id}")
                return

    def _find_needed(self, context: RunContext, planned: Sequence[Drill]) -> None:
        self.progress = "pausing each workload, to see whether the values depend on it"
        names = {each.workload for each in planned}
        if "" in names:  # A drill of the namespace, or a command, may hit any.
            names = set(context.observer.workloads)
        record = Record(Drill("", ""), 0.0, self._recovery(), self._clock())
        context.needed.update(Experiment(context, record).dependencies(names - context.reached))
        if context.needed and WRITE in self.report.unseen:
            self.report.unseen.remove(WRITE)

    def _recovery(self) -> float:
        timings = PROFILES[self._launcher.load().timings]
        longer = findings.eviction_delay(timings) - findings.eviction_delay(PROFILES["local"])
        return self._scenario.recovery or RECOVERY_SECONDS + longer

    def _run_drill(
        self, context: RunContext, drill: Drill, outcome: Outcome, *, is_repeat: bool = False
    ) -> bool:
        """Return whether the application has recovered."""
        self._await_health(context.observer)
        timings = PROFILES[self._launcher.load().timings]
        rounds = Rounds(context.observer, context.layout, self._scenario, drill, self._reach)
        place = f"{self.report.drills.index(outcome) + 1} of {len(self.report.drills)}"
        doubt = ""
        for each in rounds:
            target = f" ({meta.name(each.pods[0])})" if len(each.pods) == 1 else ""
            self.progress = f"running drill {place}, {drill.id}{target}"
            record = Record(drill, each.lag, self._recovery(), self._clock(), each.node)
            record.quiet = each.quiet
            running = RoundRunner(context, record, each.pods)
            try:
                running.run()
            except OutOfTime, DrillError:
                if running.findings:
                    self._tally.count(outcome, record, running.findings, timings)
                raise
            doubt = doubt or running.doubt
            if not is_repeat and findings.are_doubtful(record, running.findings):
                outcome.reason = REPEATED
                return self._run_drill(context, drill, outcome, is_repeat=True)
            self._tally.count(outcome, record, running.findings, timings)
            self._tally.count_values(len(self._ledger.acknowledged))
            if not running.has_recovered:
                return False
            if not running.findings:
                rounds.passed.append(record)
        self._tally.add_passed(outcome, rounds.passed)
        self._tally.end_drill(outcome, rounds.left_out, doubt or rounds.doubt)
        return True
