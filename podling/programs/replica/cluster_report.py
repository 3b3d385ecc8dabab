"""Reports on replicas in the formats of /debug/state and of the cluster gRPC API."""

import asyncio
import dataclasses
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

import orjson

from podling.cluster.identity import tls
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import roster
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster, ReplicaEntry
from podling.controlplane.apiserver.frontends.grpc.cluster import ClusterReport, ReplicaReport
from podling.controlplane.store.store import StoreStatus
from podling.kube.client.client import Client
from podling.kube.client.http_transport import HttpTransport, HttpTransportConfig
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError
from podling.traffic.links import Links

ASK_SECONDS = 1.0
"""How long another replica may take to answer before it counts as unreachable."""

type State = Mapping[str, Any]
"""The content of /debug/state, or a part of it."""


def state(status: StoreStatus) -> Mapping[str, object]:
    """Return the store's status as JSON-compatible data for /debug/state."""
    replica = dataclasses.asdict(status.replica)
    replica["peers"] = {f"{member:x}": peer for member, peer in replica["peers"].items()}
    replica["names"] = {f"{member:x}": name for member, name in replica["names"].items()}
    replica["connected"] = [f"{member:x}" for member in sorted(replica["connected"])]
    store = {
        field.name: getattr(status, field.name)
        for field in dataclasses.fields(status)
        if field.name != "replica"
    }
    return {"replica": replica, "store": store}


class Reporter:
    """Reports on all replicas for `podling.cluster.v1`, since each knows only its own state."""

    def __init__(
        self,
        layout: Layout,
        name: str,
        own_state: Callable[[], Awaitable[State]],
        links: Links,
    ) -> None:
        self._layout = layout
        self._name = name
        self._own_state = own_state
        self._links = links
        self._making = asyncio.Lock()
        self._latest: ClusterReport | None = None

    async def report(self) -> ClusterReport:
        """Calls that arrive while a report is being made share it, and so its connections."""
        before = self._latest
        async with self._making:
            if self._latest is None or self._latest is before:
                self._latest = await self._make()
            return self._latest

    async def _make(self) -> ClusterReport:
        cluster = cluster_file.load(self._layout.cluster_file)  # Replicas come and go.
        entries = roster.all_replicas(self._layout, cluster)
        others = {each.name: each for each in entries if each.name != self._name}
        answers = await asyncio.gather(*map(self._ask, others.values()))
        states = dict(zip(others, answers, strict=True)) | {self._name: await self._own_state()}
        return cluster_report(cluster, self._name, entries, states)

    async def _ask(self, entry: ReplicaEntry) -> State | None:
        admin = tls.client_context(self._layout, ADMIN)
        transport = HttpTransport([entry.api_url], admin, HttpTransportConfig(links=self._links))
        try:
            async with asyncio.timeout(ASK_SECONDS):
                client = Client(transport, user_agent="podling-replica")
                answer: State = orjson.loads((await client.raw("GET", "/debug/state")).body)
                return answer
        except ApiError, TransportError, TimeoutError:
            return None
        finally:
            await transport.close()


def cluster_report(
    cluster: Cluster, name: str, entries: Sequence[ReplicaEntry], states: Mapping[str, State | None]
) -> ClusterReport:
    """Return the report of the replica `name`, given the state of each replica that has answered.

    With an external etcd, the states say nothing about Raft.
    """
    rafts = {key: each["replica"] for key, each in states.items() if each and "replica" in each}
    own = rafts.get(name)
    leader = next((e.name for e in entries if own and _id(e, own) == own["leader_id"]), "")
    leading = [each for each in rafts.values() if each["role"] == "leader"]
    latest = max(leading, key=lambda each: each["term"], default=None)
    replicas = []
    for entry in entries:
        host = cluster.forwarded_address(entry.address)
        report = ReplicaReport(
            entry.name,
            peer_address=f"{entry.address}:{entry.peer_port}" if own else "",
            role="leader" if entry.name == leader else "",
            grpc_address=f"{host}:{entry.grpc_port}",
            api_address=f"{host}:{entry.api_port}",
            reachable=states.get(entry.name) is not None,
        )
        if raft := rafts.get(entry.name):
            report = _with_own_state(report, raft)
        replicas.append(_with_lag(report, _id(entry, latest), latest) if latest else report)
    return ClusterReport(name, leader, tuple(replicas))


def _with_own_state(report: ReplicaReport, raft: State) -> ReplicaReport:
    return dataclasses.replace(
        report,
        role="learner" if raft["learner"] else raft["role"].removeprefix("pre-"),
        term=raft["term"],
        commit_index=raft["commit_index"],
        applied_index=raft["applied_index"],
    )


def _with_lag(report: ReplicaReport, member: int, leader: State) -> ReplicaReport:
    """Only the leader's figures are of one moment, and include the replicas that are down."""
    if member == leader["member_id"]:
        return dataclasses.replace(report, lag_entries=0, lag_seconds=0.0)
    if (peer := leader["peers"].get(f"{member:x}")) is None:  # It has not joined yet.
        return report
    missing = max(0, leader["commit_index"] - peer["match_index"])
    return dataclasses.replace(report, lag_entries=missing, lag_seconds=peer["lag_seconds"])


def _id(entry: ReplicaEntry, raft: State) -> int:
    """A repaired replica keeps its name, but not the ID that the settings have."""
    named = (int(member, 16) for member, name in raft["names"].items() if name == entry.name)
    return next(named, entry.member_id)
