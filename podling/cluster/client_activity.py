"""Asks a cluster what its clients have been doing."""

from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import urlencode

from podling.cluster.clients.admin_client import TIMEOUT, AdminClient
from podling.kube.encoding import yaml_writer
from podling.kube.objects.meta import Object


class NotQuiet(AssertionError):
    """Objects kept changing. The message names the busiest, with their fields and managers."""

    def __init__(self, message: str, busy: Sequence[Object] = ()) -> None:
        super().__init__(message)
        self.busy = busy


def wait_until_quiet(
    api: AdminClient, seconds: float, timeout: float, namespace: str, ignore: Sequence[str]
) -> None:
    """Return once nothing has changed for `seconds`. Raises NotQuiet after `timeout`."""
    patterns = [ignore] if isinstance(ignore, str) else list(ignore)
    wish = {
        "seconds": seconds,
        "timeoutSeconds": timeout,
        "namespace": namespace,
        "ignore": patterns,
    }
    answer = api.control("POST", "quiet", wish, timeout + TIMEOUT)
    if not answer["quiet"]:
        raise NotQuiet(answer["message"], answer["busy"])


@dataclass(frozen=True, slots=True)
class Suggestion:
    """The least roles for a user, with their bindings."""

    objects: list[Object]
    warnings: list[str]
    """The requests that were denied, and the reasons why some may be missing."""

    @property
    def yaml(self) -> str:
        """The objects as `kubectl apply` takes them."""
        return "---\n".join(yaml_writer.dumps(obj).decode() for obj in self.objects)


class Rbac:
    """The permissions that users have used. Every method raises ApiError and Unreachable."""

    def __init__(self, api: AdminClient) -> None:
        self._api = api

    def suggest(
        self,
        user: str,
        *,
        user_agent: str = "",
        cluster_wide: bool = False,
        resource_names: bool = False,
        include_denied: bool = False,
    ) -> Suggestion:
        """Return the least roles that cover what `user` has done."""
        query = {
            "user": user,
            "userAgent": user_agent,
            "clusterWide": cluster_wide,
            "resourceNames": resource_names,
            "includeDenied": include_denied,
        }
        answer = self._api.control("GET", f"rbac?{urlencode(query)}")
        return Suggestion(answer["items"], answer["warnings"])

    def forget(self, user: str) -> None:
        """Forget what `user` has done so far."""
        self._api.control("DELETE", f"rbac?{urlencode({'user': user})}")
