"""A kind in two versions, whose definition can change in the ways that matter to its objects."""

from dataclasses import dataclass, field
from typing import Any

from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.custom_resources.definitions import definition, version

GROUP = "stable.example.com"
TEXT, NUMBER = {"type": "string"}, {"type": "integer"}
RENAMED = {"old": "new", "count": "size"}
"""The fields of v1's spec that the webhook renames for v2."""


@dataclass
class Version:
    """What varies in the definition of one version."""

    served: bool = True
    default: str | None = None
    """The default of `spec.mode`."""
    has_extra: bool = True
    """Whether `extra` is declared, in the spec and in the items of its atomic list `steps`."""
    extra_default: str | None = None
    is_atomic: bool = False
    """Whether `spec.tags` and `spec.limits` have one owner each."""


@dataclass
class Widgets:
    """The state of the definition. Without a webhook, both versions use the names of v1."""

    client_config: Object | None = None
    plural: str = "widgets"
    storage: str = "v1"
    versions: dict[str, Version] = field(default_factory=lambda: {"v1": Version(), "v2": Version()})

    def url(self, name: str) -> str:
        return f"/apis/{GROUP}/{name}/namespaces/default/{self.plural}"

    def named(self, name: str, spec: Object) -> Object:
        """Return fields that have the names of v1 under those of a version."""
        renamed = RENAMED if name == "v2" and self.client_config else {}
        return {renamed.get(key, key): value for key, value in spec.items()}

    def widget(self, name: str, object_name: str = "a", **fields: Any) -> Object:
        metadata = {"name": object_name, **fields.pop("metadata", {})}
        kind = self.plural[:-1].title()
        return {"apiVersion": f"{GROUP}/{name}", "kind": kind, "metadata": metadata, **fields}

    def definition(self, **fields: Any) -> Object:
        """`fields` are added to every version."""
        versions = [self._version(name) | fields for name in self.versions]
        crd = definition(*versions, plural=self.plural, shortNames=[])
        if self.client_config:
            webhook = {"clientConfig": self.client_config, "conversionReviewVersions": ["v1"]}
            crd["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
        return crd

    def _version(self, name: str) -> Object:
        chosen = self.versions[name]
        extra = {"extra": _text(chosen.extra_default)} if chosen.has_extra else {}
        spec = {
            "old": TEXT,
            "k": TEXT,
            "count": NUMBER,
            "mode": _text(chosen.default),
            "nested": _object(a=TEXT, b=TEXT),
            "ports": _keyed("name", name=TEXT, port=NUMBER, note=TEXT),
            "tags": {
                "type": "array",
                "items": TEXT,
                "x-kubernetes-list-type": "atomic" if chosen.is_atomic else "set",
            },
            "limits": {
                "type": "object",
                "additionalProperties": TEXT,
                "x-kubernetes-map-type": "atomic" if chosen.is_atomic else "granular",
            },
            "free": {"type": "object", "x-kubernetes-preserve-unknown-fields": True},
            "steps": {"type": "array", "items": _object(a=TEXT, **extra)},
            **extra,
        }
        status = _object(phase=TEXT, count=NUMBER, checks=_keyed("name", name=TEXT, note=TEXT))
        (count,) = self.named(name, {"count": 0})
        paths = {"specReplicasPath": f".spec.{count}", "statusReplicasPath": ".status.count"}
        return version(
            name,
            storage=name == self.storage,
            served=chosen.served,
            schema={
                "openAPIV3Schema": _object(spec=_object(**self.named(name, spec)), status=status)
            },
            subresources={"status": {}, "scale": paths},
        )


def convert(obj: Object, api_version: str) -> Object:
    """Do the work of the webhook."""
    renamed = RENAMED if api_version.endswith("v2") else {v2: v1 for v1, v2 in RENAMED.items()}
    result = {"metadata": {}, **obj, "apiVersion": api_version}
    if obj.get("spec"):
        result["spec"] = {renamed.get(key, key): value for key, value in obj["spec"].items()}
    return result


def _text(default: str | None) -> Object:
    return TEXT if default is None else {**TEXT, "default": default}


def _object(**properties: Object) -> Object:
    return {"type": "object", "properties": properties}


def _keyed(key: str, **properties: Object) -> Object:
    return {
        "type": "array",
        "items": _object(**properties) | {"required": [key]},
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": [key],
    }
