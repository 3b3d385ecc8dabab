"""Administrative commands on a replica's machine: managing join tokens and removing machines."""

import json
from collections.abc import Callable
from http import HTTPStatus

from podling.aiokit.system import ids
from podling.aiokit.timing.clock import WallClock
from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.layout import Layout
from podling.cluster.machines import membership, roster
from podling.cluster.machines.roster import Machine, MachineError, Roster
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state import cluster_file
from podling.cluster.waiting import reported
from podling.operate.machines import tokens
from podling.operate.machines.tokens import Grant, Token

SECRETS = f"/api/v1/namespaces/{roster.NAMESPACE}/secrets"
REQUEST_SECONDS = 30.0
TOKEN_TTL = 3600.0


class Administration:
    """Manages join tokens and removes machines. The constructor and all methods raise
    LauncherError.
    """

    def __init__(self, layout: Layout, clock: WallClock, say: Callable[[str], None]) -> None:
        self._say = say
        self._layout = layout
        self._clock = clock
        self._cluster = cluster_file.load(layout.cluster_file)
        self._me = membership.entry(self._cluster)
        check_administers(layout, self._cluster)
        self._probe = ApiProbe.of(layout)

    def join_command(self, uses: int, ttl: float = TOKEN_TTL, *, nodes_only: bool = False) -> str:
        """Create a token that admits `uses` machines for `ttl` seconds, and return the join
        command.
        """
        for grant in self.tokens():
            if grant.expiration + TOKEN_TTL < self._clock():
                self.revoke(grant.id)
        pin = tokens.pin(self._layout.certificate("ca").read_bytes())
        token = Token(ids.random_word(6), ids.random_word(16), pin)
        grant = Grant(token.id, token.digest, self._clock() + ttl, uses, nodes_only)
        self._api("POST", SECRETS, json.dumps(grant.to_secret()).encode())
        role = " --role node" if nodes_only else ""
        return f"podling join {self._me.address} --token {token}{role}"

    def tokens(self) -> list[Grant]:
        listed = self._api("GET", f"{SECRETS}?fieldSelector=type%3D{tokens.SECRET_TYPE}")
        return [Grant.of(secret) for secret in json.loads(listed)["items"]]

    def revoke(self, token_id: str) -> None:
        if token_id not in {grant.id for grant in self.tokens()}:
            raise MachineError(f"there is no token {token_id!r}; see: podling token list")
        self._api("DELETE", f"{SECRETS}/{tokens.PREFIX}{token_id}")

    def removable(self, name: str) -> Machine:
        """Return the machine of this name, unless the cluster cannot do without it."""
        return self._without(name)[0]

    def _without(self, name: str) -> tuple[Machine, tuple[Machine, ...]]:
        current = Roster.of(json.loads(self._api("GET", roster.PATH)))
        staying = current.without(current.named(name)).replicas
        if not staying:
            raise MachineError(f"{name} has the only replica: join another before you remove it")
        return current.named(name), staying

    def remove(self, name: str) -> Machine:
        """Remove a machine through the agent of a remaining replica. A leaving one could not finish
        the job.
        """
        machine, staying = self._without(name)
        failures = []
        for other in sorted(staying, key=lambda each: each.uid != self._me.uid):
            path = f"/v1/machines/{name}"
            try:
                self._send(other.name, "DELETE", other.address, AGENT_PORT, path)
                return machine
            except ProbeError as error:
                failures.append(error)
        # The reason that a replica gave says more than the silence of another.
        failure = next((each for each in failures if each.status), failures[0])
        if failure.status == HTTPStatus.SERVICE_UNAVAILABLE:
            raise MachineError(f"try again after waiting for {failure.message}")
        raise MachineError(failure.message)

    def forget_lost_backups(self) -> None:
        """Record in the roster that this machine has no backup schedule, and forget removed
        machines' ones.
        """
        stored = json.loads(self._api("GET", roster.PATH))
        edited = Roster.of(stored).with_backups(self._me.uid, scheduled=False)
        body = json.dumps(stored | {"data": {roster.KEY: edited.encode()}})
        self._api("PUT", roster.PATH, body.encode())

    def _api(self, method: str, path: str, body: bytes = b"") -> bytes:
        address, port = self._cluster.api_address, self._cluster.api_port
        try:
            return self._send("an API server with a quorum", method, address, port, path, body)
        except ProbeError as error:
            raise MachineError(f"{error.message}; see: podling status") from None

    def _send(
        self, who: str, method: str, address: str, port: int, path: str, body: bytes = b""
    ) -> bytes:
        with reported(lambda: f"{who} to answer", self._say):
            return self._probe.send(method, address, port, path, body, REQUEST_SECONDS)


def check_administers(layout: Layout, cluster: cluster_file.Cluster) -> None:
    """Raise MachineError unless this machine has the cluster's keys."""
    if not cluster.replicas:
        where = ", ".join(each.name for each in roster.load(layout).replicas)
        raise MachineError(f"this machine is only a node; run that on one with a replica: {where}")
