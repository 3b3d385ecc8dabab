"""Takes one request from its arrival to the end of its response, whatever the two protocols."""

import asyncio
from collections.abc import Sequence
from functools import partial

from podling.proxy.http_core import balancing, limits, replies, rewriting, uploads
from podling.proxy.http_core.call import Call
from podling.proxy.http_core.forwarding import CLIENT_LEFT, Finished, Forwarding
from podling.proxy.http_core.messages import UNKNOWN, Downstream, Header, Headers, Peer, Request
from podling.proxy.http_core.mirroring import MirrorCall
from podling.proxy.http_core.replies import Reply
from podling.proxy.http_core.routing import Refused, Router
from podling.proxy.http_core.table import Backend, Rule

_NO_RULE = Rule(name="")


class Exchange:
    """The `Handler` of a request, and the `Caller` of its call. It keeps the rule it began with.

        state        marked by            the request's body
        checking     `_checks`            collects in `_early`, during a password check or a delay
        holding      `_upload.holding`    collects in `_early`, so that its length can be sent
        calling      `_call`              goes to the call and the mirrors
        responding   `_call`, `_status`   still does, while the response goes to the client
        over         `_over`              is dropped

    States only advance, and most requests skip the first two. Until the response begins, a failure
    becomes a reply of the proxy's own. After that, only breaking off can tell the client.

    Every path ends in `_finish`, which takes effect once: it releases what the request holds and
    reports it. It runs before the client's stream is ended or aborted, so anything that calls back
    from there finds the exchange over.

    Backpressure passes through in both directions: `client_full` pauses the endpoint's response,
    and `backlog` pauses the client's body.
    """

    # The initial values are class attributes, so that a request pays only for those it changes.
    rule = _NO_RULE
    _backend: Backend | None = None
    _call: Call | None = None
    _mirrors: Sequence[MirrorCall] = ()
    _timer: asyncio.TimerHandle | None = None
    """The request timeout, or else the idle timeout."""
    _leaving: asyncio.TimerHandle | None = None
    """Ends the request of a client that has closed its side, if no response begins."""
    _upload: uploads.HeldUpload | None = None
    _checks: asyncio.Task[None] | None = None
    _trailers: Sequence[Header] | None = None
    """None until the request's body has ended; then its trailers, which may be empty."""
    _status = 0
    """The status to report; 0 until the response begins or the client leaves."""
    _received = 0
    """The bytes of the request's body so far."""
    _sent = 0
    """The bytes of the response's body so far."""
    _interim_responses = 0
    _client_full = False
    """Whether the client's buffer is full. A call that starts later must begin paused."""
    _counted = False
    """Whether the request counts among those in progress on its route, until `_finish`."""
    _over = False

    def __init__(
        self,
        forwarding: Forwarding,
        router: Router,
        request: Request,
        peer: Peer,
        downstream: Downstream,
    ) -> None:
        self.peer = peer
        self._forwarding = forwarding
        self._router = router
        self._request = request
        self._downstream = downstream
        self._early = bytearray()
        """The body that arrives during a password check or a delay, or while an upload is held."""
        self._began = forwarding.loop.time()
        self._active = self._began
        """The time of the last progress. Noting it is cheaper than resetting the idle timer."""

    def start(self) -> None:
        forwarding = self._forwarding
        request = self._request
        try:
            rule = self.rule = self._router.route(request, self.peer)
            reply = replies.before_authentication(rule, request, self.peer, self._router.site)
        except Refused as refusal:
            reply = Reply(refusal.status, str(refusal))
        self._counted = reply is None and forwarding.enter(rule.name)
        if not self._counted:
            self.failed(reply or Reply(503, "this route has too many requests in progress"))
            return
        if seconds := rule.timeouts.request or self._idle_timeout():
            self._timer = forwarding.loop.call_later(seconds, self._check_timeout)
        if rule.basic_auth is None and rule.fault is None:
            self._forward()
        else:
            self._checks = forwarding.tasks.spawn(self._check_and_forward(), name="checks")

    def request_data(self, data: bytes) -> None:
        self._received += len(data)
        self._active = self._forwarding.loop.time()
        if 0 < self.rule.body_limit < self._received and not self._request.upgrade:
            self.failed(replies.TOO_LARGE)
        elif self._call is not None:
            self._pass_on(self._call, data)
        elif not self._over:
            self._early += data
            if self._upload is not None:
                self._upload.grew(len(data))
            else:
                self.backlog(self._received > limits.BUFFER_BYTES)

    def request_end(self, trailers: Sequence[Header]) -> None:
        self._trailers = trailers
        # Releasing an upload starts the call, and `_start_call` then calls this method again.
        if self._upload is not None and self._upload.holding:
            self._upload.release()
            return
        if self._call is not None:
            self._call.end(trailers)
        for mirror in self._mirrors:
            mirror.end(trailers)

    def client_full(self, full: bool) -> None:
        self._client_full = full
        self._active = self._forwarding.loop.time()
        if self._call is not None:
            self._call.hold(full)

    def client_half_closed(self) -> bool:
        # At the edge, a client that closes its side has left, as for nginx. Between services, the
        # endpoint decides that, as it does without the mesh.
        forwarding = self._forwarding
        if self._call is None or not (self._request.upgrade or self._router.site.transparent):
            return False
        if not self._status and self._leaving is None:
            seconds = forwarding.limits.half_closed
            self._leaving = forwarding.loop.call_later(seconds, self.client_failed, 0)
        return self._call.half_close()

    def endpoint_half_closed(self) -> bool:
        return self._downstream.half_close()

    def client_failed(self, status: int) -> None:
        if status:
            self.failed(Reply(status, "the request body is malformed or took too long to arrive"))
        elif not self._over:
            self._status = self._status or CLIENT_LEFT
            self._finish("the client closed the connection")
            self._downstream.abort()

    def backlog(self, full: bool) -> None:
        self._active = self._forwarding.loop.time()
        self._downstream.hold(full)

    def informed(self, status: int, headers: Headers) -> None:
        self._active = self._forwarding.loop.time()
        self._interim_responses += 1
        # The proxy sends its own 100 Continue, in `Downstream.proceed`.
        if status != 100 and self._interim_responses <= limits.INTERIM_RESPONSES:
            self._downstream.inform(status, headers)

    def responded(self, status: int, headers: Headers, length: int) -> None:
        backend = self._backend
        call = self._call
        affinity = self.rule.affinity
        if backend is not None and backend.response_headers is not None:
            headers = rewriting.edited(headers, backend.response_headers)
        if affinity is not None and call is not None and call.endpoint is not None:
            name = affinity.cookie.encode()
            token = balancing.affinity_token(call.endpoint)
            if self._request.cookie(name) != token:
                cookie = b"%b=%b; %b" % (name, token, affinity.attributes.encode())
                headers.append((b"set-cookie", cookie))
        self._respond(status, headers, length)

    def response_data(self, data: bytes) -> None:
        self._sent += len(data)
        self._active = self._forwarding.loop.time()
        self._downstream.write(data)

    def response_end(self, trailers: Sequence[Header]) -> None:
        self._finish("")
        self._downstream.end(trailers)

    def failed(self, reply: Reply) -> None:
        """Give the proxy's own reply, or break off if the response has begun."""
        if self._over:
            return
        if self._status:
            self._finish(reply.problem)
            self._downstream.abort()
            return
        status, headers, body = reply.message(grpc=self._request.grpc)
        self._respond(status, headers, len(body))
        # A gRPC error goes out with status 200, but is reported with the status it stands for.
        self._status = reply.status
        self._sent = len(body)
        self._finish(reply.problem)
        self._downstream.write(body)
        self._downstream.end()

    def _respond(self, status: int, headers: Headers, length: int) -> None:
        forwarding = self._forwarding
        self._status = status
        self._active = forwarding.loop.time()
        if self._leaving is not None:
            self._leaving.cancel()
        date = None if self._router.site.transparent else forwarding.date()
        headers = replies.completed(headers, self.rule, self._request, date)
        self._downstream.respond(status, headers, length)

    async def _check_and_forward(self) -> None:
        auth = self.rule.basic_auth
        fault = self.rule.fault
        rng = self._forwarding.rng
        reply = None
        if auth is not None:
            given = self._request.header(b"authorization")
            if status := await self._forwarding.passwords.status(auth, given):
                reply = replies.unauthenticated(status, auth)
        if fault is not None and reply is None:
            if rng.random() < fault.delay_fraction:
                await asyncio.sleep(fault.delay)
            if rng.random() < fault.status_fraction:
                reply = Reply(fault.status, "this error was injected")
        # Otherwise `_finish` would cancel this very task.
        self._checks = None
        if reply is None:
            self._forward()
        else:
            self.failed(reply)

    def _forward(self) -> None:
        forwarding = self._forwarding
        rule = self.rule
        backends = self.rule.backends
        backend: Backend | None
        if len(backends) == 1 and backends[0].weight:
            backend = backends[0]
        else:
            backend = balancing.weighted(backends, forwarding.rng.random())
        if rule.status or backend is None or backend.target is None:
            self.failed(Reply(rule.status or 500, "the route or its backend is invalid"))
            return
        if backend.fallback and not forwarding.balancers.get(backend.target).endpoints.addresses:
            backend = backend.fallback
        site = self._router.site
        # The number becomes the request's ID, which the mesh does not add.
        number = 0 if site.transparent else forwarding.rng.getrandbits(128)
        try:
            request = rewriting.forwarded(self._request, self.peer, rule, site, number)
        except Refused as refusal:
            self.failed(Reply(refusal.status, str(refusal)))
            return
        if (
            request.length == UNKNOWN
            and not rule.streams_uploads
            and uploads.needs_length(forwarding, request, backend, transparent=site.transparent)
        ):
            self._hold_upload(backend, request)
        else:
            self._call_backend(backend, request)

    def _hold_upload(self, backend: Backend, request: Request) -> None:
        release = partial(self._call_backend, backend, request)
        transparent = self._router.site.transparent
        upload = self._upload = uploads.HeldUpload(
            self._forwarding, release, transparent=transparent
        )
        self._downstream.proceed()
        self.backlog(False)
        upload.grew(len(self._early))
        if self._trailers is not None:
            upload.release()

    def _call_backend(self, backend: Backend, request: Request) -> None:
        forwarding = self._forwarding
        rule = self.rule
        # Only a chunked body can have trailers.
        if self._upload is not None and self._trailers is not None and not self._trailers:
            request.length = self._received
        if rule.mirrors and not request.upgrade:
            self._mirrors = [
                MirrorCall(forwarding, self.peer, mirror.backend, request)
                for mirror in rule.mirrors
                if mirror.backend.target and forwarding.rng.random() < mirror.fraction
            ]
        if backend.request_headers is not None:
            request = rewriting.edited_request(request, backend.request_headers)
        self._backend = backend
        self._call = Call(forwarding, self, backend, request)
        self._start_call(self._call)

    def _start_call(self, call: Call) -> None:
        """Give the call what has arrived so far, then start it, which may fail at once."""
        if self._client_full:
            call.hold(True)
        if self._request.length:
            self._downstream.proceed()
            if self._early:
                self._pass_on(call, bytes(self._early))
                self._early.clear()
            if self._trailers is not None:
                self.request_end(self._trailers)
        call.start()

    def _pass_on(self, call: Call, data: bytes) -> None:
        call.write(data)
        for mirror in self._mirrors:
            mirror.write(data)

    def _idle_timeout(self) -> float:
        """Return the idle timeout, which gives way to the others."""
        timeouts = self.rule.timeouts
        return 0.0 if timeouts.attempt else timeouts.idle

    def _check_timeout(self) -> None:
        loop = self._forwarding.loop
        # WebSockets and gRPC streams may be quiet for as long as their endpoints allow.
        streams = self._request.grpc and self._call is not None and self._call.http2
        if self._status == 101 or (streams and not self.rule.timeouts.request):
            return
        left = 0.0 if self.rule.timeouts.request else self._idle_timeout() - self._quiet_seconds()
        if left > 0:
            self._timer = loop.call_later(max(left, 0.001), self._check_timeout)
            return
        if self._call is not None and not self._status:
            self._call.timed_out()
        self.failed(Reply(504, "the endpoint did not respond in time"))

    def _quiet_seconds(self) -> float:
        """Return the length of the silence. A client that reads slowly has a limit of its own."""
        if self._client_full:
            return 0.0
        quiet = self._forwarding.loop.time() - self._active
        if self._call is not None and self._request.length:
            return min(quiet, self._call.stalled_seconds())
        return quiet

    def _finish(self, problem: str) -> None:
        if self._over:
            return
        forwarding = self._forwarding
        call = self._call
        request = self._request
        self._over = True
        self._call = None
        if self._counted:
            forwarding.leave(self.rule.name)
        if self._timer is not None:
            self._timer.cancel()
        if self._leaving is not None:
            self._leaving.cancel()
        if self._upload is not None:
            self._upload.close()
        if self._checks is not None:
            self._checks.cancel()
        if call is not None:
            call.abort()
        # Mirrors that have the whole request go on by themselves. The others would wait forever.
        if request.length and self._trailers is None:
            for mirror in self._mirrors:
                mirror.abort()
        record = Finished(
            request,
            self.peer,
            self.rule.name,
            self._status,
            forwarding.loop.time() - self._began,
            self._received,
            self._sent,
            self._backend.target if self._backend else None,
            call.endpoint if call else None,
            call.attempts if call else 0,
            problem,
            call.tried if call else (),
            is_tls=bool(self._backend and self._backend.tls),
        )
        for observer in forwarding.observers:
            observer(record)
