"""Plans the rollback that a Deployment asks for by a deprecated annotation. Pure.

Source: pkg/controller/deployment, `rollback`.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from podling.kube.deployments import revisions
from podling.kube.deployments.revisions import NOT_COPIED, ROLLBACK_TO
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

DONE = "DeploymentRollback"
NOT_FOUND = "DeploymentRollbackRevisionNotFound"
UNCHANGED = "DeploymentRollbackTemplateUnchanged"


class Rollback(NamedTuple):
    """The Deployment to write, which no longer has the annotation, and the Event about it."""

    deployment: Object
    reason: str
    message: str


def plan(deployment: Object, replica_sets: Sequence[Object]) -> Rollback | None:
    """Return None unless a rollback is due. Revision 0 stands for the previous one."""
    asked = meta.annotations(deployment).get(ROLLBACK_TO)
    if not asked or not re.fullmatch(r"[-+]?[0-9]{1,19}", asked):
        return None
    if deployment["spec"].get("paused") or meta.is_deleting(deployment):
        return None
    notes = {key: text for key, text in meta.annotations(deployment).items() if key != ROLLBACK_TO}
    result = {**deployment, "metadata": {**deployment["metadata"], "annotations": notes}}
    new = revisions.find_new(deployment, replica_sets)
    earlier = (revisions.revision_of(one) for one in replica_sets if one is not new)
    number = int(asked) or max(earlier, default=0)
    if not number:
        return Rollback(result, NOT_FOUND, "Unable to find last revision.")
    target = next((one for one in replica_sets if revisions.revision_of(one) == number), None)
    if target is None:
        return Rollback(result, NOT_FOUND, "Unable to find the revision to rollback to.")
    name = meta.name(deployment)
    if revisions.has_template(target, deployment["spec"]["template"]):
        text = f'The rollback revision contains the same template as current deployment "{name}"'
        return Rollback(result, UNCHANGED, text)
    kept = {key: text for key, text in notes.items() if key in NOT_COPIED}
    old = {key: text for key, text in meta.annotations(target).items() if key not in NOT_COPIED}
    result["metadata"]["annotations"] = kept | old
    template = revisions.without_hash(target["spec"]["template"])
    result["spec"] = {**deployment["spec"], "template": template}
    return Rollback(result, DONE, f'Rolled back deployment "{name}" to revision {number}')
