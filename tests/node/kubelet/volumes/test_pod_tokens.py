"""When a pod's tokens are requested, kept and renewed."""

import asyncio
from random import Random
from typing import Any

import orjson
import pytest

from podling.kube.client.client import Client
from podling.kube.client.transport import HttpRequest, HttpResponse, HttpStream, TransportError
from podling.kube.objects import timestamps
from podling.kube.objects.meta import Object
from podling.node.kubelet.containers.references import TokenReference
from podling.node.kubelet.volumes.pod_tokens import PodTokens
from tests.node.kubelet.builders import UID, pod

HOUR = 3600
MINE, VAULT = TokenReference("", HOUR), TokenReference("vault", 600)


class Issuer:
    """A transport to an API server that numbers the tokens that it issues."""

    def __init__(self) -> None:
        self.now = 1_700_000_000.0
        self.down = False
        self.requests: list[tuple[str, Object]] = []

    def clock(self) -> float:
        return self.now

    async def request(self, request: HttpRequest, *, timeout: float) -> HttpResponse:
        if self.down:
            raise TransportError("down")
        body = orjson.loads(request.body)
        spec = body.pop("spec")
        assert body == {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest"}
        self.requests.append((request.path, spec))
        end = timestamps.format_time(self.now + spec["expirationSeconds"])
        status = {"token": f"token-{len(self.requests)}", "expirationTimestamp": end}
        return HttpResponse(201, {}, orjson.dumps({"status": status}))

    async def stream(self, request: HttpRequest, *, timeout: float) -> HttpStream:
        raise NotImplementedError

    async def close(self) -> None: ...


@pytest.fixture
def issuer() -> Issuer:
    return Issuer()


@pytest.fixture
def tokens(issuer: Issuer) -> PodTokens:
    return PodTokens(
        Client(issuer, user_agent="test"), issuer.clock, Random(1), asyncio.Semaphore()
    )


def showing(*references: TokenReference, **more: Any) -> Object:
    sources = [
        {
            "serviceAccountToken": {
                "path": "t",
                "audience": r.audience,
                "expirationSeconds": r.seconds,
            }
        }
        for r in references
    ]
    volume = {"name": "v", "projected": {"sources": sources}}
    return pod(volumes=[volume], **more)


async def test_a_token_is_requested_for_this_pod_alone(issuer: Issuer, tokens: PodTokens) -> None:
    found = await tokens.read(showing(MINE, VAULT, serviceAccountName="robot"))
    assert found == {MINE: "token-1", VAULT: "token-2"}
    bound = {"apiVersion": "v1", "kind": "Pod", "name": "web", "uid": UID}
    path = "/api/v1/namespaces/default/serviceaccounts/robot/token"
    assert issuer.requests == [
        (path, {"audiences": [], "expirationSeconds": HOUR, "boundObjectRef": bound}),
        (path, {"audiences": ["vault"], "expirationSeconds": 600, "boundObjectRef": bound}),
    ]


async def test_a_token_is_renewed_after_four_fifths_of_its_time(
    issuer: Issuer, tokens: PodTokens
) -> None:
    began, of = issuer.now, showing(MINE)
    await tokens.read(of)
    assert 0.8 * HOUR - 10 <= tokens.renewal - began <= 0.8 * HOUR
    issuer.now = tokens.renewal - 1
    assert await tokens.read(of) == {MINE: "token-1"}
    issuer.now = tokens.renewal
    assert await tokens.read(of) == {MINE: "token-2"}
    assert tokens.renewal > issuer.now


async def test_an_old_token_is_kept_as_long_as_it_is_good(
    issuer: Issuer, tokens: PodTokens
) -> None:
    of, end = showing(MINE), issuer.now + HOUR
    await tokens.read(of)
    issuer.now, issuer.down = tokens.renewal, True
    assert await tokens.read(of) == {MINE: "token-1"}
    assert tokens.renewal == issuer.now + 10
    issuer.now = end
    with pytest.raises(TransportError):
        await tokens.read(of)


async def test_a_clock_that_is_ahead_does_not_ask_without_end(issuer: Issuer) -> None:
    ahead = PodTokens(
        Client(issuer, user_agent="test"), lambda: issuer.now + HOUR, Random(1), asyncio.Semaphore()
    )
    await ahead.read(showing(MINE))
    assert ahead.renewal > issuer.now + HOUR


async def test_a_pod_without_tokens_asks_for_none(issuer: Issuer, tokens: PodTokens) -> None:
    assert await tokens.read(pod()) == {}
    assert (issuer.requests, tokens.renewal) == ([], float("inf"))


async def test_the_earliest_token_is_due_first_and_any_within_a_day(issuer, tokens) -> None:
    rng = Random(1)
    for reference, age in ((TokenReference("", 999 * HOUR), 24 * HOUR), (VAULT, 480)):
        await tokens.read(showing(reference))
        assert tokens.renewal - issuer.now == pytest.approx(age - 10 * rng.random(), abs=0.001)
    assert issuer.requests[0][0].endswith("/serviceaccounts/default/token")


async def test_a_clock_that_is_set_back_makes_a_token_due(issuer, tokens) -> None:
    for expected in ("token-1", "token-1", "token-2"):
        assert await tokens.read(showing(MINE)) == {MINE: expected}
        issuer.now -= 1
    issuer.down = True
    with pytest.raises(TransportError):
        await tokens.read(showing(VAULT))
