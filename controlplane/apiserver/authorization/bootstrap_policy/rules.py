"""The words that the tables of roles are written in."""

from podling.kube.objects.meta import Object

CORE = "core"
"""The core API group, whose name is empty."""

READ = "get list watch"
CHANGE = "patch update"
WRITE = "create delete deletecollection patch update"
READ_WRITE = f"{READ} {WRITE}"
READ_CHANGE = f"{READ} {CHANGE}"


def allow(verbs: str, groups: str, resources: str, names: str = "") -> Object:
    """A rule for resources; each argument is a list with blanks between."""
    rule = {
        "apiGroups": sorted("" if group == CORE else group for group in groups.split()),
        "resources": sorted(resources.split()),
        "verbs": sorted(verbs.split()),
    }
    return {**rule, "resourceNames": sorted(names.split())} if names else rule


def allow_paths(verbs: str, paths: str) -> Object:
    """A rule for paths that are no resources."""
    return {"nonResourceURLs": sorted(paths.split()), "verbs": sorted(verbs.split())}


RECORD_EVENTS = allow("create patch update", "core events.k8s.io", "events")
