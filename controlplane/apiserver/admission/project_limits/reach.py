"""Ensures that the pod templates which a project user writes get the limits of `limited_reach`.
Pure.

A template from before those limits may stay, so that an upgrade takes no site down. For the same
reason, a deploy that fails may go back to it. Nothing else brings such a template back.
"""

import base64
import contextlib
from collections.abc import Iterator, Mapping
from typing import Final

import orjson

from podling.controlplane.apiserver.admission.project_limits import pods
from podling.controlplane.apiserver.admission.project_limits.violations import Violation
from podling.controlplane.apiserver.strategies.validation.rules import value_at
from podling.kube import kinds
from podling.kube.deployments.release_labels import PENDING_REVISION
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.limited_reach import MACHINE_PORTS
from podling.kube.objects.meta import Object
from podling.kube.objects.project_users import LIMITED

_MACHINE: Final = "host.podling.internal"


def keeps_former(template: Object, old: Object, path: str, revisions: Mapping[str, Object]) -> bool:
    """Return whether `template` is an unrestricted one that the stored workload `old` has now, or
    had before its pending release.

    `path` is the field of a workload's template, and `revisions` has the templates of its
    ReplicaSets.
    """
    former = value_at(old, path), revisions.get(meta.labels(old).get(PENDING_REVISION, "none"))
    return any(it and not _is_limited(it) and pods.are_same(template, it) for it in former)


def of_pending_release(
    new: Object, old: Object, revisions: Mapping[str, Object]
) -> Iterator[Violation]:
    """Yield a violation if a Deployment's new rollback label names an old, unrestricted revision.

    The controller would otherwise restore that revision for the user.
    """
    named = meta.labels(new).get(PENDING_REVISION)
    if not named or named == meta.labels(old).get(PENDING_REVISION) or named not in revisions:
        return
    if not _is_limited(revisions[named]) and not keeps_former(
        revisions[named], old, "spec.template", {}
    ):
        yield Violation(
            "metadata.labels", f"go back to the revision {named}, which lacks {LIMITED}"
        )


def names_machine(kind: Kind, obj: Object) -> bool:
    """Return whether a workload or Secret mentions `host.podling.internal`, which its pods probably
    call.
    """
    if kind == kinds.SECRET:
        with contextlib.suppress(ValueError):
            values = map(base64.b64decode, (obj.get("data") or {}).values())
            return any(_MACHINE.encode() in each for each in values)
    return _MACHINE.encode() in orjson.dumps(obj.get("spec"))


def advice(project: str) -> str:
    return (
        f"the pods of a project's user cannot call the machine's servers at {_MACHINE}; an "
        f"administrator can allow that with: podling kubectl annotate namespace {project} "
        f"{MACHINE_PORTS}=PORT,PORT"
    )


def _is_limited(template: Object) -> bool:
    return LIMITED in meta.annotations(template)
