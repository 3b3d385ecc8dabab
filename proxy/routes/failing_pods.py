"""Judges each finished request, and records an Event on a pod that fails nearly all of them."""

import string
from collections.abc import Callable
from http import HTTPStatus
from typing import Final
from urllib.parse import quote

from podling.kube.control.event_recorder import WARNING
from podling.kube.objects import failing_requests, meta
from podling.kube.objects.meta import Object
from podling.proxy.http_core.forwarding import CLIENT_LEFT, Finished
from podling.proxy.routes.backends import Backends
from podling.proxy.routes.node_context import NodeContext

PATIENCE: Final = 2.5
"""A client that leaves after so many seconds has given up. An earlier one says nothing."""
SHOWN_MAX: Final = 100
PAGES_MAX: Final = 4096
_REJECTIONS: Final = HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND
_ROUTE_KINDS: Final = {"ingress": "Ingress", "httproute": "HTTPRoute", "grpcroute": "GRPCRoute"}


def failure(finished: Finished) -> str | None:
    """Return how the last endpoint failed, "" if it did not, or None if that is unknown."""
    status = finished.status
    if status == CLIENT_LEFT:
        # A client that has not sent its whole body may itself be the slow one.
        has_waited = finished.seconds >= PATIENCE and finished.received >= finished.request.length
        return f"no answer in {finished.seconds:.0f} s" if has_waited else None
    if status < 500:
        return None if finished.problem and status >= 400 else ""
    return f"{status} ({finished.problem[:SHOWN_MAX]})" if finished.problem else str(status)


def route_of(name: str) -> str:
    """Describe a rule's name, such as `ingress/shop/web:example.com/`."""
    kind, _, key = name.partition(":")[0].partition("/")
    return f"the {_ROUTE_KINDS.get(kind, kind)} {meta.split_key(key)[1]}"


def _request(finished: Finished) -> str:
    """Describe a request without its query, which often carries a token."""
    line = b"%b %b" % (finished.request.method, finished.request.target.partition(b"?")[0])
    return quote(line[:SHOWN_MAX], safe=string.punctuation + " ")


class FailingPods:
    """An observer of a node's HTTP proxy."""

    def __init__(self, context: NodeContext, backends: Backends, now: Callable[[], float]) -> None:
        self._outcomes = context.outcomes
        self._events = context.events
        self._backends = backends
        self._now = now
        self._served: set[int] = set()
        """The hashes of the pages that were lately served."""

    def observe(self, finished: Finished) -> None:
        if finished.target is None or finished.endpoint is None:
            return  # The proxy has answered by itself.
        pods = self._backends.pods(finished.target.service)
        for address, _ in finished.tried[:-1]:
            if address != finished.endpoint[0] and (pod := pods.get(address)):
                self._failed(pod, finished, "it had to be sent to another pod")
        if pod := pods.get(finished.endpoint[0]):
            how = failure(finished)
            if how := self._regression(pod, finished) if how == "" else how:
                self._failed(pod, finished, how)
            elif how is not None:
                self._outcomes.succeeded(pod["metadata"]["uid"], self._now())

    def _regression(self, pod: Object, finished: Finished) -> str:
        """Notice a pod that has served nothing yet, and rejects what another one has served."""
        request = finished.request
        if request.method != b"GET":
            return ""
        page = hash((finished.route, request.target))
        if finished.status < HTTPStatus.MULTIPLE_CHOICES and page not in self._served:
            if len(self._served) >= PAGES_MAX:
                self._served.clear()
            self._served.add(page)
        is_rejected = finished.status in _REJECTIONS and page in self._served
        if is_rejected and not self._outcomes.has_succeeded(meta.uid(pod)):
            return f"{finished.status}, which was served before"
        return ""

    def _failed(self, pod: Object, finished: Finished, how: str) -> None:
        route, last = route_of(finished.route), f"{_request(finished)}: {how}"
        if verdict := self._outcomes.failed(meta.uid(pod), route, last, self._now()):
            self._events.event(pod, WARNING, failing_requests.REASON, verdict)
        elif self._outcomes.is_in_doubt(meta.uid(pod)):
            text = f"The first requests through {route} have failed"
            self._events.event(pod, WARNING, failing_requests.FIRST_FAILED, text)
