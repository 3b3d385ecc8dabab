"""The checks that a run cannot make, because a policy or a quota refuses one of its objects."""

import re
from collections.abc import Callable, Iterable

from podling.cluster.clients.api_client import ProbeError
from podling.kube.objects import conditions
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object

LOST_WRITES = "the loss of further writes"
LINEARIZABILITY = "linearizability"
CLIENTS = "reads and watches of a custom object"
TOKENS = "clients with a token"
NEW_PODS = "new pods and restarts"
REPLACEMENT = "the replacement of lost pods"
TRAFFIC = "requests to a Service"
CONFIG_CHANGES = "changes of a ConfigMap"
SERVICE_CHANGES = "changes of DNS and Services"
OF_A_SERVICE = (TRAFFIC, SERVICE_CHANGES)
OF_PODS = (NEW_PODS, REPLACEMENT, CONFIG_CHANGES, *OF_A_SERVICE)

_REFUSAL = re.compile(r"denied (the )?request|is forbidden")
_PASSING = re.compile(r"status unknown for quota|error looking up service account")
"""What a new namespace answers until the controllers have got to it."""


class Refused(Exception):
    """A check cannot be made, and the reason has been noted."""


def is_refusal(message: str) -> bool:
    """The text decides, because a policy chooses its own code, and a condition has none."""
    return bool(_REFUSAL.search(message)) and not _PASSING.search(message)


def of_deployment(deployment: Object) -> str:
    """Return the refusal of a Deployment's ReplicaSet or of one of its pods, or ""."""
    found = (conditions.of(deployment, kind) or {} for kind in ("ReplicaFailure", "Progressing"))
    return next(filter(is_refusal, (each.get("message", "") for each in found)), "")


class Refusals:
    def __init__(self) -> None:
        self._reasons: dict[str, str] = {}

    def __contains__(self, check: str) -> bool:
        return check in self._reasons

    def note(self, message: str, *checks: str) -> bool:
        """Return whether `message` is a refusal. If so, the checks count as not made."""
        if found := is_refusal(message):
            for check in checks:
                self._reasons.setdefault(check, message)
        return found

    def attempt(self, request: Callable[[], object], *checks: str) -> bool:
        """Send a request that the checks need, and return whether it was admitted.

        It is not sent if none of them can be made anymore. Other failures are raised.
        """
        if checks and all(check in self for check in checks):
            return False
        try:
            request()
        except (ApiError, ProbeError) as error:
            if not self.note(error.message, *checks):
                raise
            return False
        return True

    def lines(self) -> Iterable[str]:
        """Say what was not checked, in one line for each reason."""
        by_reason: dict[str, list[str]] = {}
        for check, reason in list(self._reasons.items()):
            by_reason.setdefault(reason, []).append(check)
        for reason, checks in by_reason.items():
            yield f"{', '.join(checks)}, because the cluster refused an object ({reason})"
