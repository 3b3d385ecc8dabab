"""Reads the faults of a cluster on this machine, and injects and ends them for the buttons."""

import asyncio
import contextlib
import dataclasses
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from random import Random
from typing import Any

from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster, member_of
from podling.cluster.state.faults import Fault
from podling.launcher.fault_board import FaultBoard
from podling.launcher.local_cluster import LocalCluster
from podling.tools.chaos import Chaos
from podling.tools.ui.endpoints import Action
from podling.tools.ui.views.cluster import fault_labels

_EFFECTS = {"kill": fault_labels.KILLED, "pause": fault_labels.PAUSED, "cut": fault_labels.CUT_OFF}


class Controls:
    """The faults and fault buttons of a local cluster. Remote and in-memory clusters have none."""

    def __init__(self, layout: Layout | None, rng: Random) -> None:
        self._rng = rng
        self._launcher: LocalCluster | None = None
        self.targets: frozenset[str] = frozenset()
        """The replicas and nodes whose processes are on this machine."""
        self._verbs: tuple[str, ...] = ()
        self._replica_of: dict[str, str] = {}
        """The name of each machine's replica, if there are several machines."""
        # Chaos blocks. With one thread, the buttons take effect in the order of the clicks.
        self._thread = ThreadPoolExecutor(1, "chaos")
        if layout is None or (cluster := cluster_file.load(layout.cluster_file)).in_memory:
            return
        self._launcher = LocalCluster(layout, rng, lambda _: None)
        self.targets = _members(cluster)
        self._verbs = ("kill", "pause", "cut", "heal")
        if cluster.machine is not None:  # Its links are those of whole machines.
            self._verbs = ("kill", "pause", "heal")
            self._replica_of = {m.name: m.replica.name for m in roster.load(layout).replicas}

    def find_targets(self) -> None:
        """Take note of the replicas and nodes that have joined or left."""
        if self._launcher is not None:
            with contextlib.suppress(cluster_file.ClusterFileError):
                self.targets = _members(self._launcher.load())

    def actions(self) -> dict[str, Action]:
        return {verb: partial(self._act, verb) for verb in self._verbs}

    def faults(self) -> list[Fault]:
        if self._launcher is None:
            return []
        named = self._replica_of
        return [
            dataclasses.replace(
                each,
                target=named.get(each.target, each.target),
                peer=named.get(each.peer, each.peer),
            )
            for each in FaultBoard(self._launcher.layout).in_force()
        ]

    async def _act(self, verb: str, body: Mapping[str, Any]) -> object:
        loop = asyncio.get_running_loop()
        await loop.run_in_executor(self._thread, self._carry_out, verb, body.get("target"))
        return {}

    def _carry_out(self, verb: str, target: object) -> None:
        assert self._launcher is not None
        cluster, chaos = self._launcher.load(), Chaos(self._launcher, self._rng)
        self.targets = _members(cluster)
        if not isinstance(target, str) or target not in self.targets:
            raise ValueError(f"the target must be one of: {', '.join(sorted(self.targets))}")
        if verb != "heal":
            # A second click can come before the page shows the effect of the first.
            if _EFFECTS[verb] not in fault_labels.of(target, self.faults()):
                getattr(chaos, verb)(target)
            return
        chaos.heal(target)
        own = [name for name in cluster.process_names if member_of(name) == target]
        for name in own:  # It may have ended without a fault.
            if self._launcher.pid(name) is None:
                self._launcher.start(name)


def _members(cluster: Cluster) -> frozenset[str]:
    replicas = [each.name for each in cluster.replicas]
    return frozenset((*replicas, *(each.name for each in cluster.nodes)))
