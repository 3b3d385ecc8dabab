#!/usr/bin/env python3
"""Send the same manifests to two API servers and print where their responses differ.

Every object is created and applied as a dry run. The servers agree if both reject it, or if both
return the same value in every field, including managedFields. Namespaces, their default
ServiceAccounts and CRDs are really created, so use disposable servers.
"""

import argparse
import asyncio
import json
import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from podling.kube.client import kubeconfig
from podling.kube.client.http_transport import HttpTransport
from podling.kube.client.transport import HttpRequest
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

DEFINITION = "CustomResourceDefinition"
DRY_RUN = {"dryRun": "All", "fieldManager": "compare", "fieldValidation": "Strict"}
RANDOM = re.compile(
    r"\d{4}-\d\d-\d\dT[\d:]{8}Z|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|kube-api-access-\w{5}"
)
"""Matches the values that differ between runs: times, UIDs and generated volume names."""
ALLOCATED = re.compile(r"Service\.spec\.(clusterIP|healthCheckNodePort|ports\[\]\.nodePort)")
ABSENT = "(absent)"


class Loader(yaml.SafeLoader):
    """A YAML loader that leaves dates and `=` as strings, as kubectl does."""


for tag in ("timestamp", "value"):
    Loader.add_constructor(f"tag:yaml.org,2002:{tag}", lambda loader, node: node.value)


class Server:
    """One of the two API servers."""

    def __init__(self, transport: HttpTransport) -> None:
        self.transport = transport

    async def call(
        self, method: str, path: str, obj: Object | None = None, **query: str
    ) -> Object | None:
        """Send a request and return the parsed response, or None if it was rejected."""
        media_type = "application/apply-patch+yaml" if method == "PATCH" else "application/json"
        headers = {"Accept": "application/json", "Content-Type": media_type}
        body = json.dumps(obj).encode() if obj else b""
        request = HttpRequest(method, path, query=query, headers=headers, body=body)
        response = await self.transport.request(request, timeout=120)
        return json.loads(response.body) if response.status < 300 else None

    async def collection(self, obj: Object) -> str:
        """Return the API path at which `obj` is created, or "" if its kind is not served."""
        root = f"/{'apis' if '/' in obj['apiVersion'] else 'api'}/{obj['apiVersion']}"
        for resource in (await self.call("GET", root) or {}).get("resources", ()):
            if resource["kind"] == obj["kind"] and "/" not in resource["name"]:
                scope = f"/namespaces/{namespace_of(obj)}" if resource["namespaced"] else ""
                return f"{root}{scope}/{resource['name']}"
        return ""

    async def prepare(self, objects: list[Object]) -> None:
        """Create the namespaces that the objects need."""
        for name in sorted(set(map(namespace_of, objects))):
            await self.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
            account = {"metadata": {"name": "default"}}
            await self.call("POST", f"/api/v1/namespaces/{name}/serviceaccounts", account)

    async def answers(self, obj: Object) -> Object:
        """Return the responses to a dry-run create and apply of `obj`, or {} if its kind is not
        served.
        """
        if not (path := await self.collection(obj)):
            return {}
        if "/namespaces/" not in path:
            obj = {**obj, "metadata": {**meta.metadata(obj), "namespace": ""}}
        found = {"create": await self.call("POST", path, obj, **DRY_RUN)}
        if name := meta.name(obj):
            found["apply"] = await self.call(
                "PATCH", f"{path}/{name}", obj, force="true", **DRY_RUN
            )
        if obj["kind"] == DEFINITION:
            await self.call("POST", path, obj)
        return {verb: comparable(answer, obj) for verb, answer in found.items()}


def namespace_of(obj: Object) -> str:
    return meta.namespace(obj) or "default"


def comparable(answer: Object | None, sent: Object) -> Any:
    """Normalize a response by removing what differs between two runs of the same server."""
    if answer is None:
        return "refused"
    metadata = answer["metadata"]
    metadata.pop("resourceVersion", None)
    entries = metadata.get("managedFields", ())
    metadata["managedFields"] = [each for each in entries if each["manager"] == "compare"]
    text = RANDOM.sub("RANDOM", json.dumps(answer))
    return json.loads(text if meta.name(sent) else text.replace(meta.name(answer), "RANDOM"))


def differences(first: Any, second: Any, path: str) -> Iterator[str]:
    """The paths at which two values differ."""
    if isinstance(first, dict) and isinstance(second, dict):
        for key in sorted(first.keys() | second.keys()):
            yield from differences(first.get(key, ABSENT), second.get(key, ABSENT), f"{path}.{key}")
    elif isinstance(first, list) and isinstance(second, list) and len(first) == len(second):
        for one, other in zip(first, second, strict=True):
            yield from differences(one, other, f"{path}[]")
    elif first != second and not ALLOCATED.match(path):
        yield path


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
                    found[json.dumps(obj)] = obj
    return sorted(found.values(), key=lambda obj: obj["kind"] != DEFINITION)


async def compare(configs: list[Path], objects: list[Object], ignored: str) -> bool:
    """Print the differences between the servers and return whether there are none."""
    servers = [Server(kubeconfig.transport(kubeconfig.load(each))) for each in configs]
    paths: Counter[str] = Counter()
    agree = total = 0
    try:
        await asyncio.gather(*(server.prepare(objects) for server in servers))
        for obj in objects:
            first, second = await asyncio.gather(*(server.answers(obj) for server in servers))
            found = {
                path
                for verb in first.keys() | second.keys()
                for path in differences(first.get(verb), second.get(verb), obj["kind"])
                if not re.search(ignored, path)
            }
            paths.update(found)
            total += bool(first or second)
            agree += bool(first) and not found
    finally:
        for server in servers:
            await server.transport.close()
    for path, count in sorted(paths.items()):
        print(f"{count:5} {path}")
    print(f"{agree} of {total} objects agree")
    return agree == total


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kubeconfigs", nargs=2, type=Path, metavar="KUBECONFIG")
    parser.add_argument("manifests", type=Path, help="a directory of YAML files")
    parser.add_argument("--ignore", default="$^", metavar="REGEX", help="paths that may differ")
    options = parser.parse_args()
    objects = read_objects(options.manifests)
    return 0 if asyncio.run(compare(options.kubeconfigs, objects, options.ignore)) else 1


if __name__ == "__main__":
    raise SystemExit(main())
