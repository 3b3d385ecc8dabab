"""Creates and applies the manifests of a directory on two API servers, as dry runs."""

import asyncio
import json
import re
from collections import Counter
from pathlib import Path

import yaml

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.twin.api.responses import APPLY, Response, comparable, send, unnamed
from tests.twin.sides import Side, connected, unequal

DEFINITION = "CustomResourceDefinition"
DRY_RUN = "dryRun=All&fieldManager=compare&fieldValidation=Strict"


class Loader(yaml.SafeLoader):
    """A YAML loader that leaves dates and `=` as strings, as kubectl does."""


for tag in ("timestamp", "value"):
    Loader.add_constructor(f"tag:yaml.org,2002:{tag}", lambda loader, node: node.value)


def read_objects(directory: Path) -> list[Object]:
    """Return every distinct object in the YAML files below a directory, CRDs first."""
    found: dict[str, Object] = {}
    for file in sorted(each for each in directory.rglob("*") if each.suffix in (".yaml", ".yml")):
        try:
            documents = list(yaml.load_all(file.read_text(), Loader))
        except yaml.YAMLError:
            print(f"not YAML: {file}")
            continue
        for document in documents:
            if isinstance(document, dict) and {"apiVersion", "kind"} <= document.keys():
                for obj in document.get("items") or [document]:
                    text = json.dumps(obj)  # This also makes every key a string.
                    found[text] = json.loads(text)
    return sorted(found.values(), key=lambda obj: obj["kind"] != DEFINITION)


async def compare(kubeconfigs: list[Path], objects: list[Object], ignored: str) -> bool:
    """Print the paths at which the servers differ, and return whether there are none."""
    paths: Counter[str] = Counter()
    agreements = []
    async with connected(kubeconfigs[0]) as one, connected(kubeconfigs[1]) as other:
        await asyncio.gather(_prepare(one, objects), _prepare(other, objects))
        for obj in objects:
            first, second = await asyncio.gather(_results(one, obj), _results(other, obj))
            found = {
                path
                for verb in first | second
                for path, _, _ in unequal(first.get(verb), second.get(verb), obj["kind"])
                if not re.search(ignored, path)
            }
            paths.update(found)
            if first or second:
                agreements.append(not found)
    for path, count in sorted(paths.items()):
        print(f"{count:5} {path}")
    print(f"{sum(agreements)} of {len(agreements)} objects agree")
    return all(agreements)


async def _prepare(side: Side, objects: list[Object]) -> None:
    """Create the namespaces that the objects need."""
    for name in sorted(set(map(_namespace, objects))):
        await side.ask("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        account = {"metadata": {"name": "default"}}
        await side.ask("POST", f"/api/v1/namespaces/{name}/serviceaccounts", account)


async def _collection(side: Side, obj: Object) -> str:
    """Return the path at which `obj` is created, or "" if its kind is not served."""
    root = f"/{'apis' if '/' in obj['apiVersion'] else 'api'}/{obj['apiVersion']}"
    for resource in (await send(side, "GET", root)).body.get("resources", ()):
        if resource["kind"] == obj["kind"] and "/" not in resource["name"]:
            scope = f"/namespaces/{_namespace(obj)}" if resource["namespaced"] else ""
            return f"{root}{scope}/{resource['name']}"
    return ""


async def _results(side: Side, obj: Object) -> Object:
    """Return the results of a create and an apply, or {} if the kind is not served."""
    if not (path := await _collection(side, obj)):
        return {}
    if "/namespaces/" not in path:
        obj = {**obj, "metadata": {**meta.metadata(obj), "namespace": ""}}
    found = {"create": await send(side, "POST", f"{path}?{DRY_RUN}", obj)}
    if name := meta.name(obj):
        found["apply"] = await send(
            side, "PATCH", f"{path}/{name}?force=true&{DRY_RUN}", obj, APPLY
        )
    if obj["kind"] == DEFINITION:
        await side.ask("POST", path, obj)
    return {verb: _result(response, obj) for verb, response in found.items()}


def _result(response: Response, sent: Object) -> Object | str:
    if response.status >= 300:
        return "refused"
    result = comparable(unnamed(response.body, sent))
    entries = result["metadata"].get("managedFields", {})
    own = [entry for name, entry in entries.items() if name.startswith("compare ")]
    result["metadata"]["managedFields"] = own
    return result


def _namespace(obj: Object) -> str:
    return meta.namespace(obj) or "default"
