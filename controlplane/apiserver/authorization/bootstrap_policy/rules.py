"""Shorthand for writing the PolicyRules in the role tables."""

from podling.kube.objects.meta import Object

CORE = "core"
"""The core API group, whose name is empty."""

READ = "get list watch"
CHANGE = "patch update"
WRITE = "create delete deletecollection patch update"
READ_WRITE = f"{READ} {WRITE}"
READ_CHANGE = f"{READ} {CHANGE}"


def allow(verbs: str, groups: str, resources: str, names: str = "") -> Object:
    """Return a PolicyRule for resources. Each argument is a space-separated list."""
    rule = {
        "apiGroups": sorted("" if group == CORE else group for group in groups.split()),
        "resources": sorted(resources.split()),
        "verbs": sorted(verbs.split()),
    }
    return {**rule, "resourceNames": sorted(names.split())} if names else rule


def allow_paths(verbs: str, paths: str) -> Object:
    """Return a PolicyRule for non-resource URLs."""
    return {"nonResourceURLs": sorted(paths.split()), "verbs": sorted(verbs.split())}


RECORD_EVENTS = allow("create patch update", "core events.k8s.io", "events")
