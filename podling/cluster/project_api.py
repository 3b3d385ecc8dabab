"""The requests below `/podling/v1/projects/NAMESPACE`, with which code is deployed. Pure.

RBAC authorizes them as the resource `code` of the group `podling.io` in that namespace: `get` to
ask about the cluster, and `create` to upload.
"""

from typing import Final

GROUP: Final = "podling.io"
RESOURCE: Final = "code"
VERBS: Final = ("get", "create")
