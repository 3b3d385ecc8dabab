"""The rights that the requests below `/podling/v1/projects/NAMESPACE` need. Pure.

RBAC authorizes them as requests for a resource in that namespace. For most, that is `code`: `get`
to ask about the cluster, and `create` to upload or change anything.
"""

from typing import Final, NamedTuple

CONTROL: Final = "projects"
GROUP: Final = "podling.io"
RESOURCE: Final = "code"
VERBS: Final = ("get", "create")
LOGS, STATUS, BACKUP = "logs", "status", "backup"
"""The topics, which follow the namespace in a path, that have rights of their own."""


class Right(NamedTuple):
    verb: str
    group: str
    resource: str
    subresource: str = ""


def needed(method: str, topic: str) -> Right:
    if topic == BACKUP:  # A command in a pod can read and replace the same files.
        return Right("create", "", "pods", "exec")
    if method != "GET":
        return Right("create", GROUP, RESOURCE)
    if topic in (LOGS, STATUS):  # A status quotes logs, and shows no manifest.
        return Right("get", "", "pods", "log")
    return Right("get", GROUP, RESOURCE)
