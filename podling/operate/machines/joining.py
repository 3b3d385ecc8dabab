"""`podling join`: checks that this machine can be part of a cluster, then has it admitted.

Nothing changes on either side until every check has passed. An interrupted join can be repeated
with the same token.
"""

import contextlib
import socket
import ssl
from collections.abc import Callable
from dataclasses import dataclass, replace
from http import HTTPStatus
from typing import Any

import msgspec

from podling import __version__
from podling.aiokit.system import ids
from podling.aiokit.timing.clock import WallClock
from podling.aiokit.tls.tls_contexts import unverified_context
from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.identity import certificates, credentials, tls
from podling.cluster.layout import Layout
from podling.cluster.machines import membership, roster
from podling.cluster.machines.machine_messages import CLOCK_SKEW_MAX, Hello, JoinRequest, Offer
from podling.cluster.machines.roster import Machine, MachineError
from podling.cluster.network import addresses
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.network.cluster_network import ClusterNetwork
from podling.cluster.private_files import write_private
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.cluster.user_ids import id_mode
from podling.cluster.waiting import Deadline, WaitTimeout
from podling.operate.machines import tokens, tunnel_probe
from podling.operate.machines.tokens import Token

PROBE_SECONDS = 8.0
REQUEST_SECONDS = 30.0
RETRY_SECONDS = 0.5
ECHO_BYTES = 32 * 1024
"""Size of the payload that tests the path MTU. It spans several packets at any MTU."""


@dataclass(frozen=True, slots=True)
class JoinSpec:
    """The arguments of `podling join`."""

    server: str
    """Address or host name of a machine that has a replica."""
    token: Token
    name: str
    role: str
    advertise: str = ""
    """This machine's advertised address. If empty, the address from which it reaches `server`."""


class _RegistrarContext(ssl.SSLContext):
    """A TLS context that trusts only a replica's agent. A node given the token could become a
    replica.
    """

    def wrap_socket(self, sock: socket.socket, *_: Any, **__: Any) -> ssl.SSLSocket:
        return super().wrap_socket(sock, server_hostname=credentials.REGISTRAR)


def join(
    layout: Layout, spec: JoinSpec, clock: WallClock, deadline: Deadline, say: Callable[[str], None]
) -> None:
    """Join the cluster and write the files with which `up` starts this machine. Raises
    LauncherError.
    """
    _check_unused(layout, spec.token)
    server, source = _route(spec.server)
    say(f"contacting {server}")
    hello = _hello(server, spec.token, clock)
    uid = certificates.key_id(certificates.signing_request(layout.key(cluster_file.AGENT)))
    machine = Machine(spec.name, spec.advertise or source, uid, spec.role)
    membership.validate(machine)
    request = JoinRequest(str(spec.token), machine, __version__)

    say("checking token, ports, MTU and addresses")
    probe = ApiProbe(ssl.create_default_context(cadata=hello.authority), machine.address)
    registrar = ApiProbe(_RegistrarContext(ssl.PROTOCOL_TLS_CLIENT), machine.address)
    registrar.tls.load_verify_locations(cadata=hello.authority)
    with membership.listening(machine, store=hello.has_store), contextlib.ExitStack() as stack:
        if hello.has_tunnel and machine.has_node:
            stack.enter_context(tunnel_probe.answering(machine.address))
        _check_mtu(probe, server)
        offer = _request(registrar, server, "/v1/preflight", request, deadline)
    settings = cluster_file.parse(offer.cluster, f"cluster.yaml of {server}", ignore_unknown=True)
    cluster = membership.on_machine(settings, machine, joined=True)
    membership.check_shared_volumes(cluster)
    addresses.listen(cluster).close()
    with contextlib.closing(ClusterNetwork(layout, ids.system_rng(), say)) as network:
        network.prove(cluster.network)
    running = [each for each in offer.roster.machines if each.name in offer.running]
    for other in offer.roster.without(machine).machines:
        if other in running:
            _check_path(probe, cluster, other)
        else:
            say(
                f"warning: {other.name} is down or still starting, so the connection to it was not "
                "checked"
            )

    say(f"joining as {machine.name} at {machine.address}")
    signing_requests = {
        name: certificates.signing_request(layout.key(name))
        for name in credentials.machine_identities(machine)
    }
    request = replace(request, signing_requests=signing_requests)
    offer = _request(registrar, server, "/v1/join", request, deadline)
    for name, text in {**offer.files, "ca.crt": hello.authority}.items():
        write_private(layout.pki / name, text, durable=True)
    id_mode.settle(layout)
    roster.save(offer.roster, layout)
    admitted = offer.roster.named(machine.name)
    cluster_file.save(membership.on_machine(cluster, admitted, joined=True), layout.cluster_file)
    _wait_until_known(layout, running)


def _wait_until_known(layout: Layout, others: list[Machine]) -> None:
    """Give the other machines time to read the new roster, since they refuse this one until then.

    One that takes longer is cut off from the API, and admits this machine when it is back.
    """
    probe = ApiProbe(tls.client_context(layout, cluster_file.AGENT))

    def refuses(other: Machine) -> bool:
        try:
            probe.get(other.address, AGENT_PORT, "/v1/report", PROBE_SECONDS)
        except ProbeError as error:
            return error.status == HTTPStatus.FORBIDDEN
        return False

    with contextlib.suppress(WaitTimeout):
        Deadline(PROBE_SECONDS).wait_for(
            lambda: not any(map(refuses, others)), lambda: "the new roster", RETRY_SECONDS
        )


def _check_unused(layout: Layout, token: Token) -> None:
    if not layout.cluster_file.exists() and not layout.has_data():
        return
    authority = layout.certificate("ca")
    if authority.exists() and tokens.pin(authority.read_bytes()) == token.pin:
        raise MachineError("this machine has joined that cluster before; start it with: podling up")
    raise MachineError(
        f"{layout.root} has the data of another cluster: use another --dir, or "
        f"{cluster_file.MAKE_ROOM}"
    )


def _route(host: str) -> tuple[str, str]:
    """Return the IP address of `host`, and the local address that routes to it."""
    try:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((host, AGENT_PORT))
            return probe.getpeername()[0], probe.getsockname()[0]
    except OSError as error:
        raise MachineError(
            f"cannot reach {host} ({error.strerror}): check the address and this machine's routes"
        ) from None


def _hello(server: str, token: Token, clock: WallClock) -> Hello:
    """Fetch the cluster's CA certificate, and trust it only if it matches the token's pin."""
    try:
        answer = ApiProbe(unverified_context()).get(server, AGENT_PORT, "/v1/hello", PROBE_SECONDS)
        hello = msgspec.json.decode(answer, type=Hello)
    except (ProbeError, msgspec.DecodeError) as error:
        if isinstance(error.__cause__, TimeoutError) and _is_open(server, AGENT_PORT):
            raise _mtu_error(server) from None
        raise MachineError(
            f"{error}; check that `podling up --advertise` ran there and that TCP port "
            f"{AGENT_PORT} is open"
        ) from None
    if tokens.pin(hello.authority.encode()) != token.pin:
        raise MachineError(f"the token is not for the cluster at {server}; {tokens.REMEDY}")
    if abs(ahead := clock() - hello.time) > CLOCK_SKEW_MAX:
        raise MachineError(
            f"this machine's clock is {abs(ahead):.0f} s {'ahead of' if ahead > 0 else 'behind'} "
            f"that of {server}: set both, for example with: timedatectl set-ntp true"
        )
    return hello


def _check_path(probe: ApiProbe, cluster: Cluster, other: Machine) -> None:
    """Check that this machine reaches the ports of `other`, and that large packets get through."""
    ports = other.ports(store=bool(cluster.stores))
    if closed := [str(port) for port in ports if not _is_open(other.address, port)]:
        raise MachineError(
            f"cannot connect to TCP port {', '.join(closed)} of {other.name} ({other.address}): "
            "open it in the firewall"
        )
    _check_mtu(probe, other.address)


def _check_mtu(probe: ApiProbe, address: str) -> None:
    try:
        probe.send("POST", address, AGENT_PORT, "/v1/echo", bytes(ECHO_BYTES), PROBE_SECONDS)
    except ProbeError as error:
        timed_out = isinstance(error.__cause__, TimeoutError)
        raise _mtu_error(address) if timed_out else MachineError(str(error)) from None


def _mtu_error(address: str) -> MachineError:
    return MachineError(
        f"small packets reach {address}, large ones are lost: lower the MTU of both machines to "
        "that of the network between them (ip link set DEVICE mtu N)"
    )


def _is_open(address: str, port: int) -> bool:
    try:
        socket.create_connection((address, port), PROBE_SECONDS / 2).close()
    except OSError:
        return False
    return True


def _request(
    probe: ApiProbe, server: str, path: str, request: JoinRequest, deadline: Deadline
) -> Offer:
    """Send a join request, retrying for as long as the cluster reports that it is busy."""
    body, waiting_for = msgspec.json.encode(request), f"{server} to answer"

    def attempt() -> bytes | None:
        nonlocal waiting_for
        try:
            return probe.send("POST", server, AGENT_PORT, path, body, REQUEST_SECONDS)
        except ProbeError as error:
            if isinstance(error.__cause__, ssl.SSLCertVerificationError):
                raise MachineError(
                    f"{server} is only a node, and was not sent the token: "
                    "name a machine with a replica"
                ) from None
            if error.status != HTTPStatus.SERVICE_UNAVAILABLE:
                raise MachineError(error.message) from None
            waiting_for = error.message
            return None

    answer = deadline.wait_for(attempt, lambda: waiting_for, RETRY_SECONDS)
    return msgspec.json.decode(answer, type=Offer)
