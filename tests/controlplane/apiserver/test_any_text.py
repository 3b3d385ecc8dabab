"""Whatever stands where a request has a text of its own grammar: the answer is a proper Status."""

import asyncio
import base64
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple
from urllib.parse import quote

import orjson
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from podling.controlplane.apiserver.request.negotiation import PROTOBUF, YAML
from podling.kube import kinds
from podling.kube.encoding import protobuf_encoder
from tests.controlplane.apiserver.api import CONFIG_MAPS, PODS, Api, Reply, running_api
from tests.controlplane.apiserver.largest import largest
from tests.kube.json_values import VALUES
from tests.manifests import pod
from tests.properties import examples

TOKEN_REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases?dryRun=All"
JOBS = "/apis/batch/v1/namespaces/default/cronjobs"
ACCEPT = [
    "application/json", YAML, PROTOBUF, "*/*", ";as=Table", ";as=PartialObjectMetadata", ";v=v1",
    ";g=meta.k8s.io", ";q=0.5", ";q=", ";stream=watch", ",", ";", "=", "/", " ", '"',
]  # fmt: skip
NUMBERS = ["0", "1", "-", "+", "9" * 20, ".", "e", "x", " ", "²", "_"]
PAST = [part for part in NUMBERS if part != "1"]
"""Makes no revision that is still to come, for which a server waits."""
EXAMPLES = 40


def made_of(*parts: str) -> st.SearchStrategy[str]:
    """Texts of these parts, in any order, with something else now and then."""
    part = st.sampled_from(parts) | st.sampled_from(parts) | st.text(max_size=2)
    return st.lists(part, max_size=8).map("".join)


def encoded(value: Any) -> str:
    return base64.urlsafe_b64encode(orjson.dumps(value)).decode().rstrip("=")


class Request(NamedTuple):
    """What a text is put into."""

    method: str
    url: str
    body: Any = b""
    headers: dict[str, str] = {}  # noqa: RUF012 - never changed


def query(name: str, url: str = PODS, rest: str = "") -> Callable[[str], Request]:
    return lambda text: Request("GET", f"{url}?{name}={quote(text, errors='replace')}{rest}")


def in_pod(**spec: Any) -> Request:
    return Request("POST", f"{PODS}?dryRun=All", pod("a", **spec))


def limited(text: str) -> Request:
    resources = {"limits": {"cpu": text, "memory": text}, "requests": {"cpu": text}}
    return in_pod(containers=[{"name": "a", "image": "a", "resources": resources}])


def damaged(where: list[int]) -> Request:
    """A protobuf body in which some bytes are others."""
    body = bytearray(protobuf_encoder.encode(largest(kinds.CONFIG_MAP)))
    for number in where:
        body[number % len(body)] = number // len(body) % 256
    return Request("POST", f"{CONFIG_MAPS}?dryRun=All", bytes(body), {"content-type": PROTOBUF})


TEXTS: dict[str, tuple[st.SearchStrategy[Any], Callable[[Any], Request]]] = {
    "label selector": (
        made_of("a", "b/c", "=", "==", "!=", "!", " in ", " notin ", "(", ")", ",", ">", "<", "1"),
        query("labelSelector"),
    ),
    "field selector": (
        made_of("metadata.name", "spec.nodeName", "a", "=", "==", "!=", ",", "\\", "."),
        query("fieldSelector"),
    ),
    "continue token": (made_of("eyJ", "a", "=", "-", "_", "%", "."), query("continue")),
    "continue token's content": (
        st.fixed_dictionaries({"v": st.just("meta.k8s.io/v1"), "rv": VALUES, "start": VALUES}),
        lambda value: query("continue", rest="&limit=1")(encoded(value)),
    ),
    "limit": (made_of(*NUMBERS), query("limit")),
    "resource version": (made_of(*PAST), query("resourceVersion")),
    "resource version of one": (
        made_of(*PAST),
        query("resourceVersion", "/api/v1/namespaces/default"),
    ),
    "media types": (
        made_of(*ACCEPT),
        lambda text: Request("GET", PODS, headers={"accept": text}),
    ),
    "media type of a body": (
        made_of(*ACCEPT, "charset=utf-8"),
        lambda text: Request("POST", CONFIG_MAPS, b"{}", {"content-type": text}),
    ),
    "quantity": (made_of(*NUMBERS, "Ki", "m", "E", "n", "inf", "nan"), limited),
    "number as quantity": (
        st.integers(-(1 << 63), 1 << 63) | st.floats(allow_nan=False, allow_infinity=False),
        limited,
    ),
    "token": (
        made_of("eyJhbGciOiJFUzI1NiJ9", ".", "e30", "a", "abcdef.0123456789abcdef", "="),
        lambda text: Request("POST", TOKEN_REVIEWS, {"spec": {"token": text}}),
    ),
    "token's content": (
        st.tuples(VALUES, VALUES),
        lambda parts: Request(
            "POST", TOKEN_REVIEWS, {"spec": {"token": f"{'.'.join(map(encoded, parts))}.AAAA"}}
        ),
    ),
    "time": (
        made_of("2026-01-01", "T", "00:00:00", "Z", "+", "25:61", ".", "1", "-"),
        lambda text: Request("POST", LEASES, {"spec": {"acquireTime": text, "renewTime": text}}),
    ),
    "schedule": (
        made_of("*", "1", "/", "-", ",", " ", "@daily", "CRON_TZ=", "MON", "?"),
        lambda text: Request("POST", f"{JOBS}?dryRun=All", {"spec": {"schedule": text}}),
    ),
    "YAML": (
        made_of("a", ": ", "\n", " ", "- ", "&a", "*a", "!!binary", "|", "{", "}", "[", "'", "? "),
        lambda text: Request(
            "POST", CONFIG_MAPS, text.encode(errors="replace"), {"content-type": YAML}
        ),
    ),
    "protobuf": (st.lists(st.integers(0, 1 << 20), min_size=1, max_size=4), damaged),
    "path": (
        made_of("/api", "/apis", "/v1", "/namespaces", "/default", "/pods", "/", "..", "%", "apps"),
        lambda text: Request("GET", f"/{text}"),
    ),
}


class Server:
    """An API server that runs while it is asked."""

    def __init__(self, runner: asyncio.Runner, api: Api) -> None:
        self._runner = runner
        self._api = api

    def ask(self, request: Request) -> Reply:
        headers = {name.replace("-", "_"): value for name, value in request.headers.items()}
        return self._runner.run(self._api.ask(request.method, request.url, request.body, **headers))


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with asyncio.Runner() as runner:
        running = running_api()
        yield Server(runner, runner.run(running.__aenter__()))
        runner.run(running.__aexit__(None, None, None))


@pytest.mark.release
@pytest.mark.parametrize("what", TEXTS)
def test_any_text_gets_a_status(server: Server, what: str) -> None:
    texts, request_with = TEXTS[what]

    @settings(max_examples=examples(EXAMPLES))
    @given(texts)
    def check(text: Any) -> None:
        reply = server.ask(request_with(text))
        assert reply.status != 500, reply.body
        if reply.status >= 400 and reply.content_type == "application/json":
            assert (reply.json["kind"], reply.json["code"]) == ("Status", reply.status)
            assert reply.json["message"]

    check()
