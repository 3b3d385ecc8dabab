"""Enforces the limits of a project's user that admission cannot judge.

Such a user writes the pod and the packed image, so neither may choose any of the node's files. And
only the node knows what is mapped on it when the container starts.
"""

from collections.abc import Iterable

from podling.node import container_notes
from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.records import SandboxRecord
from podling.node.runtime.shim.isolation import credentials
from podling.node.runtime.shim.isolation.mount_plan import is_among
from podling.node.runtime.shim.protocol import Grants


def applies(sandbox: SandboxRecord) -> bool:
    return container_notes.CONFINED in sandbox.config.annotations


def is_limited(config: cri.ContainerConfig) -> bool:
    """Whether a container's reach is limited, which for a project begins with its next deploy."""
    return container_notes.OF_EARLIER_DEPLOY not in config.annotations


def check_level(sandbox: SandboxRecord) -> None:
    """Raise CriError if a confined pod has no namespaces, unless its user was trusted so far."""
    mark = sandbox.config.annotations.get(container_notes.CONFINED)
    if mark not in (None, container_notes.WHERE_POSSIBLE) and not sandbox.isolated:
        raise refusal("run on a node where pods have no namespaces; see: podling doctor")


def check_mounts(mounts: Iterable[cri.Mount], grants: Grants) -> None:
    """Raise CriError for a mount in a secret path of the node."""
    secret = credentials.located() + credentials.default_directories()
    secret += [*credentials.of_other_clusters(""), *grants.hidden]
    for path in (each.container_path for each in mounts):
        if is_among(f"/{path.lstrip('/')}", secret):
            raise refusal(f"mount anything at {path}, where the node has credentials")


def refusal(action: str) -> CriError:
    pod = f"a pod of a project's user, which has the annotation {container_notes.CONFINED},"
    return CriError("failed_precondition", f"{pod} may not {action}")
