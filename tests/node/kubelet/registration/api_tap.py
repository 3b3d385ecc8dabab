"""Records a kubelet's requests on their way to the API server."""

import asyncio
from http import HTTPStatus

import orjson

from podling.kube.client.client import Client
from podling.kube.client.transport import HttpResponse


class Tap:
    """A transport. Without an API server behind it, all that has no answer is not found."""

    def __init__(self, api=None):
        self._api = api
        self.client = Client(self, user_agent="kubelet")
        self.calls = []
        self.delay = 0
        self.answers = {}
        """By the method and the end of the path, as in `GET nodes/a`: an object, an HTTP status, or
        a function of the request's body that returns one.
        """

    async def request(self, request, *, timeout):
        body = orjson.loads(request.body or b"null")
        self.calls.append((asyncio.get_running_loop().time(), request, body))
        await asyncio.sleep(self.delay)
        answer = next((each for key, each in self.answers.items() if _is(request, key)), None)
        answer = answer(body) if callable(answer) else answer
        if answer is None and self._api:
            return await self._api.request(request, timeout=timeout)
        if isinstance(answer, dict):
            return HttpResponse(200, {}, orjson.dumps(answer))
        code = answer or 404
        reason = HTTPStatus(code).phrase.replace(" ", "")
        status = {"kind": "Status", "code": code, "reason": reason, "message": "refused"}
        return HttpResponse(code, {}, orjson.dumps(status))

    async def stream(self, request, *, timeout):
        return await self._api.stream(request, timeout=timeout)

    def bodies(self, key):
        return [body for _, request, body in self.calls if _is(request, key)]

    def times(self, key):
        return [round(time, 3) for time, request, _ in self.calls if _is(request, key)]

    def take(self):
        """Return the methods of the requests so far, and forget these."""
        calls = self.calls
        self.calls = []
        return [request.method for _, request, _ in calls]


def _is(request, key):
    method, _, end = key.partition(" ")
    return request.method == method and request.path.endswith(end)
