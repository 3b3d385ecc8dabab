"""A pod as the Pod Security checks see it, and the wording that their findings share."""

import json
from collections.abc import Collection, Iterable, Mapping
from typing import Any, NamedTuple

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

CONTAINER_LISTS = "initContainers", "containers", "ephemeralContainers"

Values = Mapping[str | None, Any]
"""Values by the name of the container that sets them; the key None stands for the pod."""


class Violation(NamedTuple):
    reason: str
    detail: str

    def __str__(self) -> str:
        return f"{self.reason} ({self.detail})"


class Pod:
    """A pod or a pod template, to be judged by the standards of Kubernetes 1.`minor`."""

    def __init__(self, obj: Object, minor: int) -> None:
        self.minor = minor
        self.annotations = meta.annotations(obj)
        self.spec: Object = obj.get("spec") or {}
        self.containers: dict[str, Object] = {
            each["name"]: each for key in CONTAINER_LISTS for each in self.spec.get(key) or ()
        }
        self.context: Object = self.spec.get("securityContext") or {}
        self._contexts: dict[str | None, Object] = {None: self.context} | {
            name: each.get("securityContext") or {} for name, each in self.containers.items()
        }

    @property
    def is_windows(self) -> bool:
        """Whether the checks of settings that only Linux has are waived."""
        return self.minor >= 25 and (self.spec.get("os") or {}).get("name") == "windows"

    @property
    def has_user_namespace(self) -> bool:
        """Whether the checks that guard against the node's root user are waived."""
        return self.minor >= 35 and self.spec.get("hostUsers") is False

    def settings(self, field: str) -> Values:
        """Return the values of a field in the security contexts that set it."""
        contexts = self._contexts.items()
        return {name: each[field] for name, each in contexts if each.get(field) is not None}

    def without(self, field: str) -> list[str]:
        """Return the containers for which neither they nor the pod set a field."""
        given = self.settings(field)
        return [] if None in given else [name for name in self.containers if name not in given]


def plural(noun: str, items: Collection[object]) -> str:
    return noun if len(items) == 1 else f"{noun}s"


def uses(items: Collection[object]) -> str:
    return "uses" if len(items) == 1 else "use"


def quoted(items: Iterable[str]) -> str:
    return ", ".join(f'"{item}"' for item in items)


def named(noun: str, items: Collection[str]) -> str:
    """Return a phrase such as `volumes "a", "b"`."""
    return f"{plural(noun, items)} {quoted(items)}"


def setters(names: Collection[str | None]) -> str:
    """Return a phrase such as `pod and container "a"`; None stands for the pod."""
    containers = [name for name in names if name is not None]
    parts = ["pod"] if None in names else []
    return " and ".join([*parts, named("container", containers)] if containers else parts)


def annotation(key: str, value: str) -> str:
    return f"{key}={json.dumps(value, ensure_ascii=False)}"
