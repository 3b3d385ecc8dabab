"""Sends one request to a backend: chooses an endpoint, connects, and retries where it may.

A request is sent again for one of three reasons. The first two limits count all attempts:

    no endpoint has received it           any request, at once           UNSENT_ATTEMPTS
    the connection broke                  an idempotent one, at once     BROKEN_ATTEMPTS
    a listed status, an attempt timeout   an idempotent one, after a     the rule's `retry`, and
                                          back-off                       the backend's budget

If no endpoint is left for an attempt while the Service's pods are being replaced, the request is
*held* until there is a new one. A pod that is stopping then gets only the first attempts of
idempotent requests, since it could break off a request that cannot be repeated.

Without failover, a request stays with its first endpoint unless the rule has `retry`.

For a repeat the body is kept, up to `limits.BUFFER_BYTES`. Once more than that has been sent, or
the caller has seen the head of a response, the current attempt is the last.
"""

import asyncio
import math
from collections.abc import Sequence
from itertools import chain
from typing import Protocol

from podling.proxy.http_core import holds, limits, replies, table
from podling.proxy.http_core.balancing import Address, Balancer
from podling.proxy.http_core.forwarding import Forwarding
from podling.proxy.http_core.holds import Hold
from podling.proxy.http_core.messages import Header, Headers, Peer, Request, Upstream
from podling.proxy.http_core.pools import Connection, Destination
from podling.proxy.http_core.replies import Reply
from podling.proxy.http_core.routing import Refused
from podling.proxy.http_core.table import Backend, Rule

UNSENT_ATTEMPTS = 8
"""The attempts for a request that no endpoint has received."""
BROKEN_ATTEMPTS = 3
"""The attempts for an idempotent request whose connections break before a response."""
_NO_ENDPOINT = Reply(503, "the backend has no ready endpoint")
_CROWDED = Reply(503, "too many requests are waiting for the backend")


class Caller(Protocol):
    """Receives the outcome of a call: `responded`, data and `response_end`, or else `failed`."""

    peer: Peer
    rule: Rule

    def informed(self, status: int, headers: Headers) -> None:
        """Receive an interim response. A caller without a client can inherit this default."""
        return

    def responded(self, status: int, headers: Headers, length: int) -> None: ...

    def response_data(self, data: bytes) -> None: ...

    def response_end(self, trailers: Sequence[Header]) -> None: ...

    def failed(self, reply: Reply) -> None: ...

    def endpoint_half_closed(self) -> bool:
        """Return whether an upgraded connection stays open for the client's data."""
        return False

    def client_failed(self, status: int) -> None:
        """Learn that the client's half-close has ended the request. The status is 0."""
        return

    def backlog(self, full: bool) -> None:
        """Learn that the call cannot take more of the request's body, or can again."""


class Call:
    """The `Stream` to a backend, over as many attempts as it takes.

        state         `_stream`   `_waiting`                      next, unless it is over
        dialing       None        the task that connects          attached, or another attempt
        attached      set         the attempt's timeout, if any   backing off, or another attempt
        backing off   None        the timer of the next attempt   another attempt
        held          None        the hold                        another attempt
        over          None        nothing pending

    Attempts never overlap. Each begins with dialing, unless the pool has a connection.

    The caller does not see these states: it may write, end, hold and half-close at any time, even
    before `start`. The call remembers all four, and `_send` replays them on each new stream. That
    stream reports back through the methods of `ResponseReceiver`.
    """

    # The initial values are class attributes, so that a request pays only for those it changes.
    endpoint: Address | None = None
    """The endpoint of the current or last attempt."""
    attempts = 0
    tried: tuple[Address, ...] = ()
    http2 = False
    """Whether that attempt uses HTTP/2."""
    _stream: Upstream | None = None
    _waiting: asyncio.Task[None] | asyncio.TimerHandle | Hold | None = None
    """The dial, back-off or hold that is in progress, or the timeout of the attempt."""
    _held_until = 0.0
    _outdated = 0
    """How many of `tried` came before a time without endpoints, and so may be new pods."""
    _unreachable: tuple[Address, ...] = ()
    """The endpoints that could not be dialed since the last one that could."""
    _trailers: Sequence[Header] | None = None
    """None until the request's body has ended; then its trailers, which may be empty."""
    _body_size = 0
    """The bytes of the body so far, whether or not they are still kept."""
    _retries = 0
    """The attempts that count toward the rule's `retry`."""
    _repeatable = True
    """Whether the whole body is kept, and no response has been passed on."""
    _held = False
    """Whether the caller has paused the response."""
    _half_closed = False
    """Whether the client has closed its sending side."""
    _grpc_failed = False
    """Whether the head of a gRPC response already showed a failure."""

    def __init__(
        self, forwarding: Forwarding, caller: Caller, backend: Backend, request: Request
    ) -> None:
        assert backend.target is not None
        self._forwarding = forwarding
        self._caller = caller
        self._rule = caller.rule
        self._target = backend.target
        self._backend = backend
        self._request = request
        self._body: list[bytes] = []
        """The request's body from its beginning, for the next attempt."""
        self._balancer: Balancer = forwarding.balancers.get(backend.target)

    def start(self) -> None:
        if self._rule.retry is not None:
            self._balancer.earn_retry(self._rule.retry)
        self._attempt(_NO_ENDPOINT)

    def write(self, data: bytes) -> None:
        self._body_size += len(data)
        if self._stream is None or self._repeatable:
            self._body.append(data)
        if self._stream is not None:
            self._limit_kept_body()
            self._stream.write(data)
        elif isinstance(hold := self._waiting, Hold):
            if not self._forwarding.holds.grow(hold, len(data), self._forwarding.limits):
                self.abort()
                self._caller.failed(_CROWDED)
            elif self._body_size > holds.BODY_BYTES:
                self._caller.backlog(True)
        elif self._body_size > limits.BUFFER_BYTES:
            # Nothing can be sent or dropped yet, so the client must pause until `_send`.
            self._caller.backlog(True)

    def end(self, trailers: Sequence[Header] = ()) -> None:
        self._trailers = trailers
        if self._stream is not None:
            self._stream.end(trailers)

    def abort(self) -> None:
        stream = self._detach()
        if stream is not None:
            stream.abort()

    def hold(self, held: bool) -> None:
        self._held = held
        if self._stream is not None:
            self._stream.hold(held)

    def half_close(self) -> bool:
        self._half_closed = True
        return self._stream is None or self._stream.half_close()

    def stalled_seconds(self) -> float:
        return math.inf if self._stream is None else self._stream.stalled_seconds()

    def timed_out(self) -> None:
        """Give up on the endpoint, which counts as its failure."""
        self.abort()
        self._record(failed=True)

    def interim_response(self, status: int, headers: Headers) -> None:
        self._caller.informed(status, headers)

    def response(self, status: int, headers: Headers, length: int) -> None:
        if (witness := self._forwarding.failover.witness) and self.endpoint:
            witness.answered(self._target.service, self.endpoint[0], status)
        if self._request.grpc:
            # A gRPC call usually fails with status 200, so it is judged when its trailers arrive.
            self._grpc_failed = status >= 500 or replies.is_grpc_failure(headers)
        else:
            self._record(failed=status >= 500)
        retry = self._rule.retry
        if retry is not None and status in retry.statuses and self._may_retry():
            self.abort()
            self._retry(Reply(status, "the endpoints are failing"))
            return
        self._repeatable = False
        self._body.clear()
        # An upgraded connection may outlast the attempt's timeout.
        if status == 101 and self._waiting is not None:
            self._waiting.cancel()
        self._caller.responded(status, headers, length)

    def response_data(self, data: bytes) -> None:
        self._caller.response_data(data)

    def response_end(self, trailers: Sequence[Header]) -> None:
        self._detach()
        if self._request.grpc:
            self._record(failed=self._grpc_failed or replies.is_grpc_failure(trailers))
        self._caller.response_end(trailers)

    def endpoint_full(self, full: bool) -> None:
        self._caller.backlog(full)

    def endpoint_half_closed(self) -> bool:
        return self._caller.endpoint_half_closed()

    def endpoint_failed(self, reason: str, *, processed: bool = True, cause: str = "") -> None:
        self._detach()
        # Many servers take a half-close for the client leaving, and close. That is not a failure of
        # the endpoint, and no reason to retry.
        if self._half_closed:
            self._caller.client_failed(0)
            return
        self._record(failed=processed)
        if processed and (witness := self._forwarding.failover.witness) and self.endpoint:
            witness.broken(self._target.service, self.endpoint[0])
        reply = Reply(502, reason, cause=cause)
        most = BROKEN_ATTEMPTS if processed else UNSENT_ATTEMPTS
        may_repeat = self._repeatable and (self._request.idempotent or not processed)
        if not (may_repeat and self.attempts < most):
            self._caller.failed(reply)
        elif self._may_hold():
            self._hold(reply, same_endpoint=True, seconds=holds.NOTICE_SECONDS)
        else:
            self._attempt(reply, same_endpoint=True)

    def _attempt(self, otherwise: Reply, *, same_endpoint: bool = False) -> None:
        """Try an endpoint that has not been tried, or else one that has, if `same_endpoint`.

        The caller gets `otherwise` if there is none, so it learns why the last attempt failed.
        """
        forwarding = self._forwarding
        backend = self._backend
        request = self._request
        if self.attempts or self._held_until:
            self._balancer = forwarding.balancers.get(self._target)
        is_fragile = self._balancer.endpoints.are_stopping and (
            self.attempts or not request.idempotent
        )
        if is_fragile and self._may_hold():
            self._hold(otherwise, same_endpoint=same_endpoint)
            return
        try:
            endpoint = self._choose(self.tried[self._outdated :])
            if endpoint is None and same_endpoint:
                endpoint = self._choose(())
        except Refused as refusal:
            self._caller.failed(Reply(refusal.status, str(refusal)))
            return
        if endpoint is None:
            self._hold_or_fail(otherwise)
            return
        self.endpoint = endpoint
        self.tried = (*self.tried, endpoint)
        self.attempts += 1
        protocol = backend.protocol or self._balancer.endpoints.protocol
        http2 = request.grpc if protocol is None else protocol is table.Protocol.HTTP2
        path = None
        if forwarding.steering is not None:
            path = forwarding.steering.path(self._caller.peer, self._target, endpoint)
            http2 = http2 or request.version == "2"
        # HTTP/2 has no Upgrade header.
        self.http2 = http2 and not request.upgrade
        destination = Destination(endpoint, self.http2, backend.tls, path)
        if (connection := forwarding.pools.take(destination)) is not None:
            self._send(connection)
        else:
            self._waiting = forwarding.tasks.spawn(self._dial(destination), name="dial")

    def _hold_or_fail(self, otherwise: Reply) -> None:
        if not self._may_hold():
            self._caller.failed(otherwise if self.attempts else self._why_no_endpoint(otherwise))
        elif not self._balancer.endpoints.addresses:
            self._outdated = len(self.tried)
            self._hold(_NO_ENDPOINT)
        elif self.attempts:
            self._hold(otherwise)
        else:  # The policies may learn of a pod's start or end at another time than the Service.
            self._hold(otherwise, seconds=holds.NOTICE_SECONDS)

    def _may_hold(self) -> bool:
        forwarding = self._forwarding
        return (
            forwarding.holds.is_expected(self._target.service)
            and (self._fails_over or not self.attempts)
            and forwarding.loop.time() < (self._held_until or math.inf)
        )

    def _hold(
        self, otherwise: Reply, *, same_endpoint: bool = False, seconds: float = math.inf
    ) -> None:
        """Put off the next attempt until the Service changes, or at most for `seconds`."""
        forwarding, now = self._forwarding, self._forwarding.loop.time()
        self._held_until = self._held_until or now + forwarding.limits.hold

        def resume() -> None:
            self._waiting = None
            self._caller.backlog(self._body_size > holds.BODY_BYTES)  # It also counts as progress.
            self._attempt(otherwise, same_endpoint=same_endpoint)

        hold = self._waiting = Hold(forwarding.holds, self._target.service, self._rule.name, resume)
        head = len(self._request.target) + sum(map(len, chain(*self._request.headers)))
        if forwarding.holds.enter(hold, head + self._body_size, forwarding.limits):
            hold.resume_in(max(min(self._held_until - now, seconds), 0.001))
            self._caller.backlog(self._body_size > holds.BODY_BYTES)
        else:
            self.abort()
            self._caller.failed(_CROWDED)

    @property
    def _fails_over(self) -> bool:
        return self._forwarding.failover.enabled or self._rule.retry is not None

    def _choose(self, without: tuple[Address, ...]) -> Address | None:
        if self.attempts and not self._fails_over:
            # The same one may be asked again, since it may have closed a connection of the pool.
            return None if without else self.endpoint
        forwarding = self._forwarding
        peer = self._caller.peer
        affinity = self._rule.affinity
        if forwarding.steering is not None:
            among, token = forwarding.steering.choices(peer, self._target)
            return self._balancer.pick(forwarding.loop.time(), without, token, among)
        token = self._request.cookie(affinity.cookie.encode()) if affinity else None
        endpoint = self._balancer.pick(forwarding.loop.time(), without, token)
        if endpoint is None or forwarding.allows(peer, endpoint):
            return endpoint
        if not self._fails_over:
            raise Refused(503, "a NetworkPolicy denies connections to the endpoint")
        # A NetworkPolicy denies that endpoint. Only now is it worth checking all the others.
        addresses = self._balancer.endpoints.addresses
        denied = {one for one in addresses if not forwarding.allows(peer, one)}
        return self._balancer.pick(forwarding.loop.time(), denied.union(without), token)

    def _why_no_endpoint(self, none_ready: Reply) -> Reply:
        addresses = self._balancer.endpoints.addresses
        peer = self._caller.peer
        if not addresses:
            return none_ready
        if any(self._forwarding.allows(peer, one) for one in addresses):
            return Reply(503, "all endpoints are ejected because they are failing")
        return Reply(503, "a NetworkPolicy denies connections to the endpoints")

    async def _dial(self, destination: Destination) -> None:
        witness = self._forwarding.failover.witness
        began = 0.0 if witness is None else witness.now()
        try:
            connection = await self._forwarding.pools.connect(
                destination, self._rule.timeouts.connect
            )
        except OSError as error:
            self._waiting = None
            now = self._forwarding.loop.time()
            if witness is not None:
                witness.refused(self._target.service, destination.address[0], "", began)
            if self._fails_over:
                self._balancer.unreachable(destination.address, now)
            self._record(failed=True)
            reply = Reply(502, "cannot connect to the endpoint", cause=str(error.strerror or error))
            if isinstance(error, TimeoutError):
                reply = Reply(504, "the endpoint did not accept a connection in time")
            if self.attempts < UNSENT_ATTEMPTS:
                self._unreachable += (destination.address,)
                self._attempt(reply)
                if self._stream is not None:  # The pool had a connection.
                    self._report_hidden()
            else:
                self._caller.failed(reply)
        else:
            self._waiting = None
            if self._unreachable:
                self._report_hidden()
            self._send(connection)

    def _report_hidden(self) -> None:
        failed, self._unreachable = self._unreachable, ()
        for each in failed:
            if each != self.endpoint and self._rule.retry is None:
                now = self._forwarding.loop.time()
                self._forwarding.failover.hid(self._target.service, each, now)

    def _send(self, connection: Connection) -> None:
        """Begin the request on a connection, and replay what the caller has done so far."""
        if seconds := self._rule.timeouts.attempt:
            self._waiting = self._forwarding.loop.call_later(seconds, self._attempt_timed_out)
        stream = self._stream = connection.begin(self._request, self)
        if self._held:
            stream.hold(True)
        if self._request.length:
            self._caller.backlog(False)
            for data in self._body:
                stream.write(data)
            self._limit_kept_body()
            if self._trailers is not None:
                stream.end(self._trailers)
        if self._half_closed and not stream.half_close():
            self._caller.client_failed(0)

    def _limit_kept_body(self) -> None:
        if self._body_size > limits.BUFFER_BYTES:
            self._repeatable = False
            self._body.clear()

    def _attempt_timed_out(self) -> None:
        self.timed_out()
        reply = Reply(504, "the endpoint did not respond in time")
        if self._may_retry():
            self._retry(reply)
        else:
            self._caller.failed(reply)

    def _may_retry(self) -> bool:
        """Return whether the rule allows a retry, and if so, charge it to the backend's budget."""
        retry = self._rule.retry
        if retry is None or self._retries >= retry.attempts:
            return False
        safe = self._repeatable and self._request.idempotent
        return safe and self._balancer.take_retry(self._forwarding.loop.time())

    def _retry(self, otherwise: Reply) -> None:
        assert self._rule.retry is not None
        self._retries += 1
        self._waiting = self._forwarding.loop.call_later(
            self._rule.retry.backoff, lambda: self._attempt(otherwise, same_endpoint=True)
        )

    def _record(self, *, failed: bool) -> None:
        """Count the attempt's outcome for its endpoint, which repeated failures may eject."""
        endpoint = self.endpoint
        forwarding = self._forwarding
        if endpoint is None:
            return
        forwarding.attempted(self._target, endpoint, failed)
        if not failed:
            self._balancer.succeeded(endpoint)
        elif self._balancer.failed(endpoint, forwarding.loop.time(), self._rule.ejection):
            for observer in forwarding.ejected:
                observer(self._target, endpoint)

    def _detach(self) -> Upstream | None:
        """Cancel what is pending and give up the stream, whose connection may be reused."""
        if self._waiting is not None:
            self._waiting.cancel()
        stream = self._stream
        self._stream = None
        self._waiting = None
        return stream
