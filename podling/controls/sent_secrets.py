"""Serves `/podling/v1/sent-secrets`: the values that `preview` and `explore` must not show.

No list has those of a Secret that was refused, only tried in a dry run, or replaced since.
"""

import base64
import contextlib
from typing import Any, Final

from podling.controlplane.apiserver.hook import Hook
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, json_response
from podling.controlplane.apiserver.rest.request_handler import SecretObserver
from podling.controlplane.apiserver.storage.encoded import PROTOBUF_MAGIC
from podling.kube import protobuf
from podling.kube.encoding import config_files
from podling.kube.objects import errors, secret_values

BYTES_MAX: Final = 64 << 20


class SentSecrets:
    """Records from its construction on. Once it is full, it refuses to give a partial answer."""

    def __init__(self, hook: Hook[SecretObserver]) -> None:
        self._values: set[bytes] = set()
        self._size = 0
        hook.attach(self._note)

    async def handle(self, request: ApiRequest, _: str) -> ApiResponse:
        if request.method != "GET":
            raise errors.MethodNotAllowed(verb=request.method.lower())
        if self._size > BYTES_MAX:
            text = f"more than {BYTES_MAX >> 20} MiB of Secrets were sent, which cannot be hidden"
            raise errors.BadRequest(text)
        return json_response({"values": [base64.b64encode(it).decode() for it in self._values]})

    def _note(self, body: bytes, namespace: str) -> None:
        for value in secret_values.of(_decoded(body), namespace):
            if value not in self._values and self._size <= BYTES_MAX:
                self._values.add(value)
                self._size += len(value)


def _decoded(body: bytes) -> Any:
    with contextlib.suppress(ValueError):
        return (
            protobuf.decode(body) if body.startswith(PROTOBUF_MAGIC) else config_files.parse(body)
        )
    return None
