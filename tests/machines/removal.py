"""Checks that a removed machine has lost its access."""

from collections.abc import Iterator

from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.identity import tls
from podling.cluster.network.addresses import AGENT_PORT, API_PORT, KUBELET_PORT
from tests.machines.lan import Machine
from tests.waiting import eventually


def wait_until_locked_out(removed: Machine, member: Machine) -> None:
    """With every certificate that it has."""

    def statuses() -> Iterator[int]:
        names = {file.stem for file in removed.layout.pki.glob("*.crt")}
        # The front proxy has a CA of its own, which none of these servers trusts.
        for identity in names - {"ca", "front-proxy-ca", "front-proxy-client"}:
            probe = ApiProbe(tls.client_context(removed.layout, identity))
            for door in (API_PORT, "/api"), (KUBELET_PORT, "/healthz"), (AGENT_PORT, "/v1/report"):
                try:
                    removed.call(probe.get, member.address, *door, 30)
                    yield 200
                except ProbeError as error:
                    yield error.status

    eventually(lambda: set(statuses()) == {401, 403}, 60, lambda: str(list(statuses())))
