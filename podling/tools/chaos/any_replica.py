"""The client with which a run looks at the cluster and changes it, whichever replica is broken."""

import contextlib
import ssl
from collections.abc import Collection, Sequence
from typing import Any

from podling.cluster.clients.admin_client import JSON, AdminClient, Unreachable
from podling.cluster.state.cluster_file import ReplicaEntry
from podling.kube.objects import errors
from podling.tools.chaos.refusals import is_refusal

REQUEST_SECONDS = 3.0
MERGE_PATCH = "application/merge-patch+json"
FAILURES = (errors.ApiError, Unreachable)


class AnyReplica:
    """A request that fails raises one of `FAILURES`, and the next goes to another replica."""

    def __init__(self, replicas: Sequence[ReplicaEntry], tls: ssl.SSLContext) -> None:
        self._names = [each.name for each in replicas]
        self._clients = [AdminClient(each.api_url, tls, one_server=True) for each in replicas]
        self._current = 0

    def avoid(self, names: Collection[str]) -> None:
        """Move away from these replicas now, instead of after a timeout."""
        others = [at for at, name in enumerate(self._names) if name not in names]
        if others and self._current not in others:
            self._current = others[0]

    def get(self, path: str) -> Any:
        return self._request("GET", path)

    def create(self, path: str, obj: object) -> Any:
        """Return None if the object exists, as it may after an attempt without a response."""
        with contextlib.suppress(errors.AlreadyExists):
            return self._request("POST", path, obj)
        return None

    def patch(self, path: str, change: object) -> None:
        self._request("PATCH", path, change, MERGE_PATCH)

    def delete(self, path: str) -> None:
        with contextlib.suppress(errors.NotFound):
            self._request("DELETE", path)

    def _request(self, method: str, path: str, body: object = None, media: str = JSON) -> Any:
        used = self._current
        try:
            return self._clients[used].request(
                method, path, body, content_type=media, timeout=REQUEST_SECONDS
            )
        except (errors.AlreadyExists, errors.NotFound):
            raise
        except FAILURES as error:
            if self._current == used and not is_refusal(str(error)):
                self._current = (used + 1) % len(self._clients)
            raise
