"""Lists the changes of one field of an object to a boundary value, from its OpenAPI schema."""

import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from podling.kube.objects.meta import Object

REMOVED = "<removed>"
BY_TYPE: dict[str, list[Any]] = {
    "string": [
        "",
        "other",
        "Bad_Name!",
        "UPPER",
        "a.b",
        "1st",
        "../a",
        " a",
        "*",
        "a" * 64,
        "a" * 254,
    ],
    "integer": [0, 2, -1, 1, 101, 65536, 2**31 - 1, 2**31, "1"],
    "number": [0, 1.5, -1],
    "boolean": [False, True],
    "byte": ["", "b3RoZXI=", "not base64"],
    "Quantity": ["0", "3", "-1", "", 0.5, "1.5Gi", "1000m", "0.0001", "1e3", "9Ei", "1GB"],
    "IntOrString": [0, 2, -1, "", 65536, "2", "0%", "100%", "101%", "other", "Bad_Name!"],
    "Time": ["", "2001-02-03T04:05:06Z", "2001-02-03", "2001-02-03T04:05:06.5+01:00"],
    "MicroTime": ["", "2001-02-03T04:05:06.000007Z", "2001-02-03T04:05:06Z"],
    "object": [{}],
    "array": [[]],
}
"""The first three values are empty, valid and invalid. Only they are tried everywhere."""
UNUSUAL: dict[str, list[Any]] = {
    "string": [
        "b-" + "a" * 61,
        "1-b.c." + "a" * 247,
        "B_c.1",
        "a-1.example.org/B_c.1",
        "b:\u00e9 c",
    ],
    "integer": [100, 65535],
    "IntOrString": [65535, "15-letters-long"],
}
"""Values that use all the freedom of a format, so that a rule that is too strict refuses them.

The strings are a DNS label, a DNS subdomain, a label's value, a label's key, and a path segment.
"""
BY_LOOK = {
    r"192\.0\.2\.\d+": ["0.0.0.0", "224.0.0.1", "fe80::1", "2001:db8::1", "192.0.2"],
    r"192\.0\.2\.\d+/\d+": ["192.0.2.1", "0.0.0.0/0", "2001:db8::/64", "192.0.2.0/33"],
    r"/.*": ["/", "/a/../b", "/a//b", "/a/", "/a*", "/a b", "/a:b"],
    r".*\.example\.com": ["example.com.", "example.com..", "*.example.com", "192.0.2.1"],
    r"[\w.]+/\w+": ["a/b/c", "/a", "a/", "kubernetes.io/a"],
    r"metadata\..*": ["metadata.labels['a b']", "metadata.annotations['A/b']", "status.phase"],
    r"\*/5 .*": ["@daily", "@every 1h", "* * * *", "60 * * * *", "* * * * 7", "*/0 * * * *"],
    r"https://.*": [
        "https://",
        "https://a b.invalid",
        "https://a.invalid:b",
        "https://a.invalid/%",
    ],
}
"""Further strings, by the pattern of the one that they replace."""
KEYS = ["other", "Bad Key!", "", "example.com/other", "kubernetes.io/other", "a" * 64, ".."]
KEYS += ["B_c.1", "a-1.example.org/B_c.1"]
METADATA = [
    ("deletionTimestamp", "2001-02-03T04:05:06Z"),
    ("finalizers", ["other"]),
    ("generation", 5),
    ("labels", {"other": "1"}),
    ("annotations", {"other": "1"}),
]
"""What kinds treat differently in their metadata, so that it is tried on every specimen."""
WRITTEN = {
    "status": "status",
    "resize": r"spec\.\w+\.\d\.(name|resources|resizePolicy)",
    "ephemeralcontainers": "spec.ephemeralContainers",
}
"""The fields that each subresource takes from a request."""
UNWALKED = {"apiVersion", "kind", "metadata.managedFields", "metadata.resourceVersion"}
LARGE = {
    "ObjectMeta": "ConfigMap/rich|StatefulSet/rich|Job/queued|Event/old",
    "PodSpec": "Pod/(containers|placement|windows|security)|Deployment/rich|Job/queued",
    "Container": "Pod/(containers|files)|Deployment/rich",
    "Volume": "Pod/volumes",
    "PersistentVolumeSpec": "PersistentVolume/(csi|host)|VolumeAttachment/inline",
    "JSONSchemaProps": "CustomResourceDefinition/.*",
}
"""The types whose absent fields are added only to these specimens, and at one place in each."""

Path = tuple[str | int, ...]


class Change(NamedTuple):
    """A new value for one field. With an empty path, it changes nothing."""

    path: Path = ()
    value: Any = None

    def applied_to(self, obj: Any) -> Any:
        """Return the changed object, which shares the rest with `obj`. Raises LookupError."""
        if not self.path:
            return obj
        key = self.path[0]
        result = obj.copy()
        if rest := self.path[1:]:
            result[key] = Change(rest, self.value).applied_to(obj[key])
        elif self.value != REMOVED:
            result[key] = self.value
        elif isinstance(key, int) or key in result:
            del result[key]
        return result

    def __str__(self) -> str:
        value = re.sub("a{60,}", lambda run: f"<{len(run[0])} letters>", json.dumps(self.value))
        return f"{dotted(self.path)} = {value[:100]}" if self.path else "unchanged"


def dotted(path: Path) -> str:
    return ".".join(map(str, path))


class Walker:
    """Lists the changes to one specimen for one mode: `create`, `update` or a subresource."""

    def __init__(self, schemas: Object, specimen: str, mode: str) -> None:
        self._schemas = schemas
        self._specimen = specimen
        self._mode = mode
        self._seen: set[str] = set()

    def changes(self, obj: Object) -> Iterator[Change]:
        name = next(name for name in self._schemas if name.endswith(f".{obj['kind']}"))
        yield from (Change(("metadata", field), value) for field, value in METADATA)
        for change in self._inside(obj, {"$ref": name}, ()):
            if re.match(WRITTEN.get(self._mode, "(?!status)"), dotted(change.path)):
                yield change

    def _at(self, value: Any, schema: Object, path: Path) -> Iterator[Change]:
        if dotted(path) in UNWALKED:
            return
        nulls = [None] if value != REMOVED and self._mode == "create" else []
        for other in [REMOVED, *nulls, *self._values(schema, value), *_alike(value)]:
            if other != value:
                yield Change(path, other)
        yield from self._inside(value, schema, path)

    def _inside(self, value: Any, reference: Object, path: Path) -> Iterator[Change]:
        name, schema = self._resolve(reference)
        if isinstance(value, list) and "items" in schema:
            for index, item in enumerate(value):
                yield from self._at(item, schema["items"], (*path, index))
        elif isinstance(value, dict) and value and "additionalProperties" in schema:
            for key, item in value.items():
                yield from self._at(item, schema["additionalProperties"], (*path, key))
            for key in KEYS[:2] if self._mode == "update" else KEYS:
                yield Change((*path, key), next(iter(value.values())))
        elif isinstance(value, dict):
            for key, inner in schema.get("properties", {}).items():
                if self._is_wanted(name, key, value.get(key, REMOVED)):
                    yield from self._at(value.get(key, REMOVED), inner, (*path, key))

    def _resolve(self, schema: Object) -> tuple[str, Object]:
        """Return the name of a type and its schema."""
        if reference := schema.get("allOf", [schema])[0].get("$ref"):
            return reference.rpartition(".")[2], self._schemas[reference.rpartition("/")[2]]
        return "byte" if schema.get("format") == "byte" else schema.get("type", ""), schema

    def _is_wanted(self, type_name: str, key: str, value: Any) -> bool:
        if type_name not in LARGE:
            return True
        case = f"{type_name}.{key} {value}"
        if case in self._seen:
            return False
        self._seen.add(case)
        return value != REMOVED or bool(re.fullmatch(LARGE[type_name], self._specimen))

    def _values(self, reference: Object, present: Any) -> list[Any]:
        name, schema = self._resolve(reference)
        if "enum" in schema:
            return ["", *schema["enum"][:8], "Wrong"]
        if present == REMOVED and "items" in schema:
            return [[], *([each] for each in self._values(schema["items"], REMOVED))]
        if present == REMOVED and "additionalProperties" in schema:
            return [{}, {"other": "1"}, {"Bad Key!": "1"}]
        if isinstance(present, list) and present:
            return [[], [*present, present[0]], present[::-1]]
        values = BY_TYPE.get(name) or BY_TYPE.get(schema.get("type", ""), [{}, "other"])
        if present == REMOVED or self._mode != "create":
            values = values[:3]
        return values if self._mode == "update" else values + UNUSUAL.get(name, [])


def _alike(value: Any) -> Iterator[str]:
    for pattern, others in BY_LOOK.items():
        if isinstance(value, str) and re.fullmatch(pattern, value):
            yield from others
