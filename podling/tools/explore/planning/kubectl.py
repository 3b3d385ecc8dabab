"""Builds the kubectl commands that reproduce a run's API requests on any cluster. Pure."""

import json
import shlex

from podling.kube.objects.meta import Object
from podling.tools.explore.observing.fields import Key


def create(obj: Object) -> str:
    return f"printf %s {shlex.quote(json.dumps(obj))} | kubectl create -f -"


def patch(key: Key, change: Object | list[Object]) -> str:
    kind = "json" if isinstance(change, list) else "merge"
    return command("patch", key, f"--type={kind}", "-p", json.dumps(change))


def command(verb: str, key: Key, *options: str) -> str:
    """Return a kubectl command for an object. A random name is omitted, so `get` lists them all."""
    kind = f"{key.kind.lower()}.{key.group}".rstrip(".")
    name = () if set(key.name) & set("*<") else (key.name,)
    namespace = ("-n", key.namespace) if key.namespace else ()
    return shlex.join(["kubectl", verb, kind, *name, *namespace, *options])
