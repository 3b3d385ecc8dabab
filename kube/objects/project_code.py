"""The rights that the requests below `/podling/v1/projects/NAMESPACE` need. Pure.

RBAC authorizes them as a resource in that namespace: `get` to ask about the cluster, and `create`
to upload.
"""

from typing import Final

CONTROL: Final = "projects"
GROUP: Final = "podling.io"
RESOURCE: Final = "code"
VERBS: Final = ("get", "create")
