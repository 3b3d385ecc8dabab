"""Admits machines to the cluster and removes them. The agent of every replica can do this.

A join consumes the token, adds the machine to the roster, and adds a learner to the store, in that
order. Each step is idempotent: an interrupted join shows up in `podling status`, and the machine
can join again or be removed.
"""

import asyncio
import contextlib
import itertools
import logging
from collections.abc import Callable, Mapping
from dataclasses import asdict, replace

from podling import __version__
from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.aiokit.concurrency.tasks import OnDeath
from podling.aiokit.files import input_files
from podling.aiokit.timing.clock import WallClock
from podling.cluster.identity import certificates, credentials
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import membership
from podling.cluster.machines.machine_messages import JoinRequest, Offer, Report
from podling.cluster.machines.roster import (
    CONFIG_MAP,
    KEY,
    NAMESPACE,
    Machine,
    MachineError,
    Roster,
)
from podling.cluster.state.cluster_file import AGENT, HOLLOW_LABEL, Cluster
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.encoding import config_files
from podling.kube.objects import meta
from podling.kube.objects.errors import AlreadyExists, ApiError, Conflict, NotFound
from podling.kube.objects.meta import Object
from podling.node.network.firewall import VXLAN_PORT
from podling.operate.agent import address_checks
from podling.operate.agent.replica_monitor import ReplicaMonitor
from podling.operate.agent.store_members import StoreMembers
from podling.operate.machines import agent_client, tokens, upgrades
from podling.operate.machines.tokens import Grant, Token

log = logging.getLogger(__name__)

INTERVAL = 0.5
REPORT_SECONDS, DIAL_SECONDS = 5.0, 12.0
RBAC = "rbac.authorization.k8s.io"
ROLE: Object = {
    "metadata": {"name": credentials.MACHINES},
    "rules": [
        {"apiGroups": [""], "resources": ["nodes"], "verbs": ["get", "list", "watch"]},
        {
            "apiGroups": [""],
            "resources": ["configmaps"],
            "resourceNames": [CONFIG_MAP],
            "verbs": ["get"],
        },
    ],
}
BINDING: Object = {
    "metadata": {"name": credentials.MACHINES},
    "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": credentials.MACHINES},
    "subjects": [{"apiGroup": RBAC, "kind": "Group", "name": credentials.MACHINES}],
}


class Registrar(LoopComponent):
    """The component that admits and removes machines. Its methods raise MachineError and API
    errors.
    """

    name = "registrar"
    restarts = False

    def __init__(
        self,
        layout: Layout,
        cluster: Cluster,
        client: Client,
        monitor: ReplicaMonitor,
        store: StoreMembers | None,
        clock: WallClock,
        fatal: OnDeath,
    ) -> None:
        """`client` talks to this machine's own API server. `store` is None with an external
        etcd.
        """
        self._layout = layout
        self._cluster = cluster
        self._client = client
        self._monitor = monitor
        self._store = store
        self._clock = clock
        super().__init__(fatal)

    async def preflight(self, request: JoinRequest, caller: str) -> Offer:
        """Check that a machine could join, and return the offer. The machine listens on its ports
        meanwhile.
        """
        machine = request.machine
        current = await self._check(request, caller)
        others = current.without(machine).machines
        answered = await asyncio.gather(*(self._check_with(each, request) for each in others))
        running = tuple(each.name for each in itertools.compress(others, answered))
        return Offer(self._settings(), current, running=running)

    async def _check_with(self, other: Machine, request: JoinRequest) -> bool:
        """Check the joining machine's version and ports from the machine `other`.

        Return False if `other` is down or has not opened its ports yet, since it may be joining
        too.
        """
        machine = request.machine
        try:
            async with agent_client.session(self._layout, ADMIN) as session:
                report = await agent_client.call(
                    session, other, "GET /v1/report", answer=Report, timeout=REPORT_SECONDS
                )
                upgrades.check_joining(
                    machine, request.version, report.version, of_replica=other.has_replica
                )
                closed = await agent_client.call(
                    session,
                    other,
                    "POST /v1/dial",
                    asdict(machine),
                    answer=list[int],
                    timeout=DIAL_SECONDS,
                )
        except agent_client.AgentError:
            return False
        if VXLAN_PORT in closed:
            raise MachineError(
                f"UDP port {VXLAN_PORT}, which carries pod traffic, is closed between this machine "
                f"and {other.name} ({other.address}): open it in the firewalls of both"
            )
        if closed:
            raise MachineError(
                f"{other.name} cannot connect to TCP port {', '.join(map(str, closed))} of this "
                f"machine ({machine.address}): open it in the firewall"
            )
        return not report.unbound_ports

    async def join(self, request: JoinRequest, caller: str) -> Offer:
        machine = replace(request.machine, member_id=0)
        await self._check(request, caller)
        files = self.sign(machine, request.signing_requests)
        if certificates.key_id(request.signing_requests[AGENT]) != machine.uid:
            raise MachineError(f"the request is not signed with the key of {machine.name}")
        await self._client.update(kinds.SECRET, await self._used_token(request))
        current = await self._edit(lambda roster: roster.with_machine(machine))
        if machine.has_replica:
            files |= credentials.replica_files(self._layout)
        if machine.has_replica and self._store is not None:
            try:
                member = replace(machine, member_id=await self._store.add_learner(machine))
            except MachineError:
                await self._forget(machine)
                await self._edit(lambda roster: roster.without(machine))
                raise
            current = await self._edit(lambda roster: roster.with_machine(member))
        log.info("%s at %s has joined (%s)", machine.name, machine.address, machine.role)
        return Offer(self._settings(), current, files)

    def sign(self, machine: Machine, requests: Mapping[str, str]) -> dict[str, str]:
        """Sign a machine's CSRs and return the certificates by file name.

        Only the public key of a request is used, never its subject.
        """
        authority = credentials.authority(self._layout, self._cluster, self._clock)
        try:
            return {
                f"{name}.crt": authority.sign_request(subject, requests[name])
                for name, subject in credentials.machine_identities(machine).items()
            }
        except (KeyError, ValueError) as error:
            raise MachineError(f"bad certificate signing request: {error}") from None

    async def remove(self, name: str) -> None:
        machine = (await self.current()).named(name)
        selector = f"type={tokens.SECRET_TYPE}"
        for secret in (
            await self._client.list(kinds.SECRET, NAMESPACE, field_selector=selector)
        ).items:
            closed = Grant.of(secret).closed_to(machine).to_secret()
            await self._client.update(kinds.SECRET, closed | {"metadata": secret["metadata"]})
        await self._forget(machine)
        await self._edit(lambda roster: roster.revoking(machine.uid))
        log.info("%s was removed", name)

    async def _forget(self, machine: Machine) -> None:
        if self._store is not None:
            await self._store.remove(machine)
        await self._delete_objects(machine)

    async def current(self) -> Roster:
        stored = await self._client.get(kinds.CONFIG_MAP, CONFIG_MAP, NAMESPACE)
        return self._monitor.merged(Roster.of(stored))

    async def _check(self, request: JoinRequest, caller: str) -> Roster:
        machine = request.machine
        await self._used_token(request)
        membership.validate(machine)
        upgrades.check_joining(machine, request.version, __version__, of_replica=True)
        # This also keeps a machine from getting a certificate for the address of another.
        if caller != machine.address:
            raise MachineError(
                f"the cluster sees this machine as {caller}, not as {machine.address}: machines "
                "must reach each other without NAT; use a private network, or a VPN like WireGuard"
            )
        current = await self.current()
        current.with_machine(machine)
        nodes = await self._client.list(kinds.NODE, label_selector=f"!{HOLLOW_LABEL}")
        address_checks.check(self._cluster, machine, nodes.items)
        before = current.find(machine.uid)
        changed = before is not None and replace(before, member_id=machine.member_id) != machine
        if changed or (self._store is not None and await self._store.has_started(machine)):
            name = (before or machine).name
            raise MachineError(
                f"{name} has joined before; first run: podling machine remove {name}"
            )
        if machine.has_replica and self._store is not None:
            await self._store.check_no_other_learner(machine)
        return current

    async def _used_token(self, request: JoinRequest) -> Object:
        """Validate the join token and return its Secret, updated to record this use."""
        token = Token.parse(request.token)
        try:
            secret = await self._client.get(kinds.SECRET, tokens.PREFIX + token.id, NAMESPACE)
        except NotFound:
            raise MachineError(tokens.INVALID) from None
        used = Grant.of(secret).used(token, request.machine, self._clock())
        return used.to_secret() | {"metadata": secret["metadata"]}

    async def _edit(self, edit: Callable[[Roster], Roster]) -> Roster:
        while True:
            stored = await self._client.get(kinds.CONFIG_MAP, CONFIG_MAP, NAMESPACE)
            edited = edit(self._monitor.merged(Roster.of(stored)))
            with contextlib.suppress(Conflict):
                await self._write(stored, edited)
                return edited

    async def _write(self, stored: Object, roster: Roster) -> None:
        data = {"data": {KEY: roster.encode()}}
        written = await self._client.update(kinds.CONFIG_MAP, stored | data)
        self._monitor.update(roster, meta.resource_version(written))

    async def _run(self) -> None:
        """Periodically publish the roster, promote learners and record the backup schedule.

        There is only work while a replica is not serving, after `backup --every`, and after an old
        copy of the roster was applied.
        """
        while True:
            with contextlib.suppress(ApiError, TransportError):
                await (self._note_backups() if self._monitor.serving else self._publish())
                await self._repair()
            if self._store and set(self._monitor.roster.replicas) - self._monitor.serving:
                await self._store.promote_learners()
            await asyncio.sleep(INTERVAL)

    def _settings(self) -> str:
        return config_files.decode(input_files.read(self._layout.cluster_file))

    async def _repair(self) -> None:
        if self._monitor.needs_repair:
            with contextlib.suppress(ValueError):  # A damaged roster is published again.
                await self._edit(lambda roster: roster)
                log.warning("repaired the ConfigMap %s, which an old copy had replaced", CONFIG_MAP)

    async def _note_backups(self) -> None:
        """Record in the roster whether this machine has a backup schedule, in case the machine is
        lost.
        """
        uid, scheduled = membership.entry(self._cluster).uid, self._layout.backup_schedule.exists()
        if scheduled != (uid in self._monitor.roster.backup_makers):
            with contextlib.suppress(ValueError):  # A damaged roster is published again.
                await self._edit(lambda roster: roster.with_backups(uid, scheduled=scheduled))

    async def _publish(self) -> None:
        """Write the local copy of the roster to a cluster that is new, restored, or has lost its
        roster.
        """
        ours = self._monitor.roster
        empty = {"metadata": {"name": CONFIG_MAP, "namespace": NAMESPACE}}
        for kind, obj in (
            (kinds.CLUSTER_ROLE, ROLE),
            (kinds.CLUSTER_ROLE_BINDING, BINDING),
            (kinds.CONFIG_MAP, empty),
        ):
            with contextlib.suppress(AlreadyExists):
                await self._client.create(kind, obj)
        stored = await self._client.get(kinds.CONFIG_MAP, CONFIG_MAP, NAMESPACE)
        with contextlib.suppress(ValueError):
            theirs = Roster.of(stored)
            if theirs.cluster_id == ours.cluster_id:
                return
            named = (*theirs.revoked, *(each.uid for each in theirs.machines))
            uids = (uid for uid in named if ours.find(uid) is None)
            ours = replace(ours.revoking(*uids), backup_makers=theirs.backup_makers)
            for former in theirs.machines:
                if former.name not in {each.name for each in ours.machines}:
                    await self._delete_objects(former)
        await self._write(stored, ours)

    async def _delete_objects(self, machine: Machine) -> None:
        """Delete a machine's Node and the mirror pods of its replica."""
        mirrors = {"fieldSelector": f"spec.nodeName={machine.replica.name}"}
        await self._client.raw("DELETE", kinds.POD.path(NAMESPACE), query=mirrors)
        with contextlib.suppress(NotFound):
            await self._client.delete(kinds.NODE, machine.node_name)
