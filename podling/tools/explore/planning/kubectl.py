"""The kubectl commands that do on any cluster what a run has done through the API. Pure."""

import json
import shlex

from podling.kube.objects.meta import Object
from podling.tools.explore.observing.fields import Key


def create(obj: Object) -> str:
    return f"printf %s {shlex.quote(json.dumps(obj))} | kubectl create -f -"


def patch(key: Key, change: Object | list[Object]) -> str:
    kind = "json" if isinstance(change, list) else "merge"
    return about("patch", key, f"--type={kind}", "-p", json.dumps(change))


def about(verb: str, key: Key, *options: str) -> str:
    """A name that is random in each run is left out, so that `get` shows all such objects."""
    kind = f"{key.kind.lower()}.{key.group}".rstrip(".")
    name = () if set(key.name) & set("*<") else (key.name,)
    namespace = ("-n", key.namespace) if key.namespace else ()
    return shlex.join(["kubectl", verb, kind, *name, *namespace, *options])
