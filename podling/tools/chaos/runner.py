"""Carries out `podling chaos run`: sets up the workload, follows the schedule, and cleans up."""

import contextlib
import json
import os
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from random import Random
from typing import Any, TypeVar

from podling.aiokit import ids
from podling.aiokit.clock import system_stopwatch
from podling.cluster import real_nodes
from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.cluster.private_files import try_lock
from podling.cluster.state import faults
from podling.cluster.state.faults import ChaosError
from podling.cluster.waiting import Deadline, WaitTimeout
from podling.kube import kinds
from podling.kube.objects import meta, pod_state
from podling.launcher import outdated, status
from podling.launcher.chaos.injector import Injector
from podling.launcher.fault_board import FaultBoard
from podling.launcher.forking.fork_client import ForkClient
from podling.launcher.local_cluster import LocalCluster
from podling.launcher.machine_ports import MachinePorts
from podling.tools.chaos import schedule, verdict, workload
from podling.tools.chaos.verdict import Traffic, Verdict

SECONDS_MIN, SECONDS_MAX = 1, 900
"""The limits of a run. The linearizability check needs memory quadratic in the history's length."""
READY_SECONDS, RECOVERY_SECONDS, CLEANUP_SECONDS = 60.0, 90.0, 30.0
ASK_SECONDS, POLL_SECONDS = 5.0, 0.1
GRACE_SECONDS = 10.0
"""How much later than planned a fault ends by itself, in case this process is killed."""
PODS_MAX = 3
IMAGE = "podling-chaos-web"

Result = TypeVar("Result")


def run(launcher: LocalCluster, seconds: float, seed: int, say: Callable[[str], None]) -> Verdict:
    """Run the schedule of `seed` on a healthy cluster. Raises LauncherError if it cannot begin."""
    if not SECONDS_MIN <= seconds <= SECONDS_MAX:
        raise ChaosError(
            f"a run takes from {SECONDS_MIN} to {SECONDS_MAX} seconds, not {seconds:g}"
        )
    if launcher.load().machine is not None:
        raise ChaosError("a run needs a cluster whose replicas and nodes are all on one machine")
    if old := outdated.find(launcher.layout, launcher.load()):
        raise ChaosError(f"the cluster runs {old.code}; restart it with: podling up")
    if (lock := try_lock(launcher.layout.busy("chaos-run"))) is None:
        raise ChaosError("another `podling chaos run` is using this cluster")
    with lock:
        return _Run(launcher, seed, say).run(seconds)


@contextlib.contextmanager
def cluster_with_bug(bug: str) -> Iterator[LocalCluster]:
    """Yield a temporary cluster whose stores have a bug. It cannot outlive this process."""
    layout = Layout.at(Path(tempfile.mkdtemp(prefix="podling-")))
    layout.injected_bug.write_text(json.dumps({"bug": bug, "directory": str(layout.root)}))
    launcher = LocalCluster(layout, ids.system_rng(), lambda _: None)
    with contextlib.ExitStack() as stack:
        tether = os.pipe()
        for end in tether:
            stack.callback(os.close, end)
        stack.callback(launcher.down, purge=True)
        stack.callback(layout.injected_bug.unlink)
        launcher.up(ClusterSpec(3, 3 if real_nodes.are_possible() else 0), READY_SECONDS, tether[0])
        yield launcher


class _Run:
    def __init__(self, launcher: LocalCluster, seed: int, say: Callable[[str], None]) -> None:
        self._launcher = launcher
        self._layout = launcher.layout
        self._cluster = launcher.load()
        self._probe = ApiProbe.of(launcher.layout)
        self._seed = seed
        self._say = say
        self._chaos = Injector(launcher, Random(seed))
        self._namespace = f"podling-chaos-{ids.system_rng().getrandbits(24):06x}"
        self._pods = min(len(self._cluster.nodes), PODS_MAX)
        self._service = ""
        """The cluster IP of the workload's Service, once there is one."""
        self._hits: list[str] = []
        self._begun: set[float] = set()
        """The start times of this run's faults, which distinguish them from the user's."""

    def run(self, seconds: float) -> Verdict:
        cluster = self._cluster
        if in_force := self._chaos.list():
            raise ChaosError(f"a fault is in force ({in_force[0]}); end it: podling chaos heal")
        if problem := self._problem():
            raise ChaosError(f"a run needs a healthy cluster, but {problem}; see: podling status")
        replicas, nodes = [r.name for r in cluster.replicas], [n.name for n in cluster.nodes]
        episodes = schedule.plan(self._seed, seconds, replicas, nodes, stores=bool(cluster.stores))
        self._say("\n".join([f"the schedule of seed {self._seed}:", *map(str, episodes), ""]))
        self._warn_of_bare_pods()
        clients = workload.Workload(
            self._probe,
            tuple(map(cluster.reachable, cluster.replicas)),
            self._namespace,
            Random(self._seed),
        )
        with self._objects():
            with clients.running(self._service):
                start = system_stopwatch()
                for episode in episodes:
                    self._play(episode, start)
                healed = system_stopwatch()
                problem = self._wait_until_healthy(RECOVERY_SECONDS)
                end = system_stopwatch()
            lost, silent = clients.find_lost_writes()
        if episodes and not self._begun:
            raise ChaosError(f"no fault could be injected: {self._hits[0]}")
        problem = problem or ", ".join(f"{name} did not list the writes" for name in silent)
        order = verdict.check(clients.recorder.history())
        traffic = {kind: Traffic.of(ends, start, end) for kind, ends in clients.ends.items()}
        return Verdict(
            seed=self._seed,
            seconds=seconds,
            schedule=tuple(" ".join(str(episode).split()) for episode in episodes),
            faults=tuple(self._hits),
            acknowledged_writes=len(clients.acknowledged),
            lost_writes=tuple(lost),
            linearizable=bool(order),
            counterexample="" if order else str(order),
            writes=traffic["write"],
            reads=traffic["read"],
            service=traffic["service"] if self._service else None,
            recovery_seconds=None if problem else round(end - healed, 2),
            unrecovered=problem,
        )

    def _play(self, episode: schedule.Episode, start: float) -> None:
        _wait_until(start + episode.start)
        try:
            for step in episode.steps:
                began = system_stopwatch() - start
                try:
                    limit = episode.end - episode.start + GRACE_SECONDS
                    hit = _uninterrupted(partial(self._inject, step, limit))
                except ChaosError as error:  # An earlier fault may have left its role vacant.
                    hit = f"skipped {step}: {str(error).partition(';')[0]}"
                self._hits.append(f"{began:.1f}s {hit}")
                self._say(f"{began:5.1f}s  {hit}")
            _wait_until(start + episode.end)
        finally:
            _uninterrupted(lambda: self._chaos.end(lambda fault: fault.since in self._begun))

    def _warn_of_bare_pods(self) -> None:
        pods = self._request("GET", kinds.POD.path())["items"]
        if bare := [
            meta.key(pod)
            for pod in pods
            if pod_state.is_active(pod)
            and not pod["metadata"].get("ownerReferences")
            and meta.namespace(pod) != "kube-system"
        ]:
            names = ", ".join(bare[: verdict.NAMES_SHOWN])
            self._say(f"warning: nothing replaces these pods if a fault evicts them: {names}")

    def _inject(self, step: schedule.Step, seconds: float) -> str:
        board = FaultBoard(self._layout)
        before = {fault.since for fault in board.in_force()}
        try:
            return self._begin(step, seconds)
        finally:
            self._begun |= {fault.since for fault in board.in_force()} - before

    def _begin(self, step: schedule.Step, seconds: float) -> str:
        chaos, names = self._chaos, step.names
        match step.kind:
            case faults.KILL:
                return f"killed {chaos.kill(names[0], seconds=seconds)}"
            case faults.PAUSE:
                return f"paused {chaos.pause(names[0], seconds=seconds)}"
            case faults.CUT:
                return chaos.cut(*names, one_way=step.one_way, seconds=seconds)
            case faults.DELAY:
                return chaos.delay(*names, by=step.delay, one_way=step.one_way, seconds=seconds)
            case faults.SLOW_DISK:
                return chaos.slow_disk(names[0], by=step.delay, seconds=seconds)
            case _:
                return chaos.full_disk(names[0], seconds=seconds)

    @contextlib.contextmanager
    def _objects(self) -> Iterator[None]:
        """Create the workload's namespace and objects, and remove them however the run ends."""
        namespace, images = self._namespace, ImageTable(self._layout)
        with contextlib.ExitStack() as undo:
            if self._pods:  # A mapped image is never pulled.
                images.add(IMAGE, (sys.executable, "-I", "-S", "-c", workload.SERVER))
                undo.callback(images.remove, IMAGE)
            undo.callback(self._delete_namespace)
            try:
                self._request("POST", kinds.NAMESPACE.path(), {"metadata": {"name": namespace}})
                for key in workload.REGISTERS:
                    self._request("POST", kinds.CONFIG_MAP.path(namespace), workload.register(key))
                if self._pods:
                    web = workload.deployment(IMAGE, self._pods)
                    self._request("POST", kinds.DEPLOYMENT.path(namespace), web)
                    made = self._request("POST", kinds.SERVICE.path(namespace), workload.service())
                    ports = MachinePorts(self._layout, self._cluster)
                    address, port = ports.from_shell(made["spec"]["clusterIP"], workload.PORT)
                    self._service = f"{address}:{port}"
            except ProbeError as error:
                raise ChaosError(f"cannot create the workload: {error.message}") from error
            if problem := self._wait_until_healthy(READY_SECONDS):
                raise ChaosError(f"the workload did not start: {problem}")
            yield

    def _delete_namespace(self) -> None:
        path = kinds.NAMESPACE.path("", self._namespace)

        def is_gone() -> bool:
            try:
                if "deletionTimestamp" not in self._request("GET", path)["metadata"]:
                    self._request("DELETE", path)
            except ProbeError as error:
                return error.status == 404
            return False

        try:
            Deadline(CLEANUP_SECONDS).wait_for(is_gone, str, POLL_SECONDS)
        except WaitTimeout:
            self._say(f"the namespace {self._namespace} could not be removed; delete it later")

    def _wait_until_healthy(self, seconds: float) -> str:
        """Wait up to `seconds` for a healthy cluster. Return the remaining problem, or ""."""
        try:
            Deadline(seconds).wait_for(lambda: not self._problem(), str, POLL_SECONDS)
        except WaitTimeout:
            return self._problem()
        return ""

    def _problem(self) -> str:
        try:
            if crashed := ForkClient(self._layout).restarting():
                return f"{', '.join(crashed)} crashed"
            seen = status.observe(self._layout)
            wrong = [f"{r.name} does not serve" for r in seen.replicas if not r.serves]
            wrong += [
                f"{n.name} is not Ready" for n in seen.nodes if n.ready != "True" or not n.pid
            ]
            if wrong or not self._service:
                return ", ".join(wrong)
            web = self._request("GET", kinds.DEPLOYMENT.path(self._namespace, "web"))
        except (ProbeError, LauncherError) as error:
            return str(error)
        if (ready := web["status"].get("readyReplicas", 0)) < self._pods:
            return f"only {ready} of the Service's {self._pods} pods are ready"
        responds = all(workload.service_responds(self._service) for _ in range(2 * self._pods))
        return "" if responds else "the Service does not respond"

    def _request(self, method: str, path: str, body: object = None) -> Any:
        data = b"" if body is None else json.dumps(body).encode()
        address, port = self._cluster.api_address, self._cluster.api_port
        return json.loads(self._probe.send(method, address, port, path, data, ASK_SECONDS))


def _uninterrupted(action: Callable[[], Result]) -> Result:
    """Run `action` to its end despite Ctrl-C, so that no fault is half injected or half healed."""
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(action).result()


def _wait_until(time: float) -> None:
    threading.Event().wait(max(0.0, time - system_stopwatch()))
