"""The limits of the claims, Secrets and ConfigMaps that a project's user writes. Pure."""

import math
from collections.abc import Iterator

from podling.aiokit.timing import durations
from podling.controlplane.apiserver.admission.project_limits import violations
from podling.controlplane.apiserver.admission.project_limits.violations import Violation
from podling.kube.objects import meta
from podling.kube.objects.database_roles import WANTED
from podling.kube.objects.meta import Object
from podling.kube.objects.own_volumes import MAX_PAUSE
from podling.kube.objects.project_labels import (
    DECLARED,
    FAILED_INIT,
    IMPLIED,
    SEED,
    SETS_PASSWORD,
    VOLUME,
)
from podling.kube.objects.project_users import WRITTEN_BY
from podling.kube.objects.standing_orders import WANTED as RECOVER_AFTER
from podling.kube.objects.volume_state import INTERVAL, INTERVAL_MIN

PAUSE_MAX = 10.0
"""The longest `max-pause` in seconds. A machine pauses one pod at a time, so a longer pause would
delay the copies of other projects.
"""
_CLAIM_FIELDS = frozenset({"accessModes", "resources", "storageClassName", "volumeMode"})
_CLAIM_KEYS = (
    DECLARED,
    FAILED_INIT,
    IMPLIED,
    INTERVAL,
    MAX_PAUSE,
    RECOVER_AFTER,
    SEED,
    SETS_PASSWORD,
    VOLUME,
    WANTED,
)
_SECRET_TYPES = ("Opaque", "kubernetes.io/dockerconfigjson", "kubernetes.io/tls")


def of_claim(claim: Object, default_class: str | None) -> Iterator[Violation]:
    """Yield the violations in a project user's claim.

    Only the default StorageClass is allowed, since any other claim could be bound to a machine's
    directory.
    """
    spec = claim["spec"]
    yield from violations.of_metadata(claim, _CLAIM_KEYS)
    yield from _of_copies(claim)
    for field in sorted(spec.keys() - _CLAIM_FIELDS):
        yield Violation(f"spec.{field}", f"choose a claim's volume or its content ({spec[field]})")
    if not default_class or spec.get("storageClassName") != default_class:
        yield Violation("spec.storageClassName", "use any but the default StorageClass")


def _of_copies(claim: Object) -> Iterator[Violation]:
    notes = meta.annotations(claim)
    pause, interval = notes.get(MAX_PAUSE, "0"), notes.get(INTERVAL, "off")
    if not durations.is_between(pause, 0, PAUSE_MAX):
        action = f"set {MAX_PAUSE}={pause}, only a duration from 0 to {PAUSE_MAX:g}s"
        yield Violation("metadata.annotations", action)
    if interval != "off" and not durations.is_between(interval, INTERVAL_MIN, math.inf):
        action = f"set {INTERVAL}={interval}, only `off` or a duration of {INTERVAL_MIN:g}s or more"
        yield Violation("metadata.annotations", action)


def of_secret(secret: Object) -> Iterator[Violation]:
    """Yield a violation if a Secret's type is not allowed.

    The cluster would write a token that never expires into a Secret of the type
    `service-account-token`.
    """
    if secret["type"] not in _SECRET_TYPES:
        yield Violation("type", f"write a Secret of the type {secret['type']}")


def note_writer(obj: Object, old: Object | None, user: str) -> None:
    """Record the user in the annotation WRITTEN_BY if they change an object's data.

    The user can neither remove nor forge that annotation.
    """
    is_same = old and all(old.get(it) == obj.get(it) for it in ("data", "binaryData", "stringData"))
    writer = meta.annotations(old or {}).get(WRITTEN_BY) if is_same else user
    notes = {key: it for key, it in meta.annotations(obj).items() if key != WRITTEN_BY}
    notes |= {WRITTEN_BY: writer} if writer else {}
    obj["metadata"].pop("annotations", None)
    obj["metadata"] |= {"annotations": notes} if notes else {}
