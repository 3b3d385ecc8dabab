"""The plain pod, on which the builders of more specific ones are based."""

from typing import Any

from podling.kube.objects.meta import Object


def pod(name: str, *containers: Object, metadata: Object | None = None, **spec: Any) -> Object:
    """Return a pod with these fields in its spec. By default, it has one container, `main`."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, **(metadata or {})},
        "spec": {"containers": list(containers) or [{"name": "main", "image": "busybox"}], **spec},
    }
