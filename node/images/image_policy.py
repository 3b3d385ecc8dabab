"""The image policy of a node: which names may run, and whose signature they need. Pure.

    version: 1
    rules:
    - images: ghcr.io/shop        # A registry, or a repository with all below it; `*` is any.
      keys: [cosign.pub]          # A signature by one of these keys is required.
    - images: registry.k8s.io     # No signature is required.
    - images: docker.io/library/busybox
      local: true                 # Programs of the machine may run under this name.

The rule with the longest match applies. A name that matches none is refused.
"""

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, Self

from podling.node.images import references
from podling.node.images.references import Reference

VERSION: Final = 1
ANY: Final = "*"


class ImageRefused(Exception):
    """The image policy does not allow an image; the message says why."""


@dataclass(frozen=True, slots=True)
class Rule:
    images: str
    keys: tuple[str, ...] = ()
    """The public keys in PEM, of which one must have signed the image."""
    local: bool = False
    """Whether a mapped command, a stand-in or the container's own command may run instead."""

    def accepts(self, signer: str) -> bool:
        """Whether an image may run whose signature the key with this `key_id` has verified."""
        return not self.keys or signer in map(key_id, self.keys)


@dataclass(frozen=True, slots=True)
class ImagePolicy:
    """The default allows everything."""

    rules: tuple[Rule, ...] = (Rule(ANY, local=True),)

    @classmethod
    def parse(cls, content: Any) -> Self:
        """Read the content of a policy file. Raises ValueError."""
        _check_fields(content, {"version": int, "rules": list}, "the file")
        if content.get("version", VERSION) != VERSION:
            raise ValueError(f"it has version {content['version']}; this Podling reads {VERSION}")
        if not content.get("rules"):
            raise ValueError("it has no `rules`, so no pod could run")
        rules = [_rule(each, f"rules[{index}]") for index, each in enumerate(content["rules"])]
        scopes = [rule.images for rule in rules]
        if repeated := [scope for scope in scopes if scopes.count(scope) > 1]:
            raise ValueError(f"there are two rules for {repeated[0]}")
        return cls(tuple(rules))

    def find(self, name: str) -> Rule | None:
        """Return the rule for an image name; an invalid name matches only `*`."""
        try:
            path = _normalized(references.parse(name).name) + "/"
        except references.InvalidReference:
            path = ""
        rules = {rule.images: rule for rule in self.rules}
        rules = {_official(scope): rule for scope, rule in rules.items()} | rules
        matching = [scope for scope in rules if scope == ANY or path.startswith(f"{scope}/")]
        return rules[max(matching, key=len)] if matching else None

    def require(self, image: Reference) -> Rule:
        """Return the rule for an image. Raises ImageRefused if there is none."""
        if rule := self.find(str(image)):
            return rule
        allowed = ", ".join(rule.images for rule in self.rules)
        raise ImageRefused(f"the image policy does not allow {image.name}, only {allowed}")

    def accepts(self, name: str, signer: str) -> bool:
        """Whether a stored image may run, given the `key_id` that verified it, or ""."""
        return self == OPEN or ((rule := self.find(name)) is not None and rule.accepts(signer))

    def is_local(self, name: str) -> bool:
        """Whether programs of the machine may run under an image name."""
        return self == OPEN or ((rule := self.find(name)) is not None and rule.local)


OPEN: Final = ImagePolicy()


def key_id(pem: str) -> str:
    """Return the fingerprint by which the image store remembers who signed an image."""
    return hashlib.sha256("".join(pem.split()).encode()).hexdigest()


def _rule(fields: Any, where: str) -> Rule:
    _check_fields(fields, {"images": str, "keys": list, "local": bool}, where)
    keys = tuple(fields.get("keys", ()))
    if "keys" in fields and not (keys and all(isinstance(key, str) for key in keys)):
        raise ValueError(f"{where}: `keys` must list at least one file or key in PEM")
    if keys and fields.get("local"):
        raise ValueError(f"{where}: `local` would run unsigned programs, so it excludes `keys`")
    return Rule(_scope(fields.get("images", ""), where), keys, fields.get("local", False))


def _scope(text: str, where: str) -> str:
    """Check that `text` is the beginning of complete image names, and normalize it."""
    if text == ANY:
        return text
    scope = text.removesuffix("/")
    try:
        is_complete = references.parse(f"{scope}/a/b").name == f"{scope}/a/b"
    except references.InvalidReference:
        is_complete = False
    if not is_complete:
        raise ValueError(
            f'{where}: `images` must be "*", a registry, or a repository with its registry and '
            f'without a tag, such as docker.io/library/nginx; not "{text}"'
        )
    return _normalized(scope)


def _official(scope: str) -> str:
    """Return the repository that `docker.io/busybox` means in a pod. It is also a user's name."""
    registry, _, name = scope.partition("/")
    is_short = registry == references.DEFAULT_REGISTRY and name and "/" not in name
    return f"{registry}/library/{name}" if is_short else scope


def _normalized(name: str) -> str:
    """Give each registry one spelling, so that no other one escapes its rule into that of `*`."""
    registry, slash, repository = name.partition("/")
    registry = re.sub(r":0+(?=[0-9]+$)", ":", registry.lower()).removesuffix(":443")
    if registry in ("index.docker.io", "registry-1.docker.io", "registry.hub.docker.com"):
        registry = references.DEFAULT_REGISTRY
    return registry + slash + repository


def _check_fields(value: Any, types: Mapping[str, type], where: str) -> None:
    if not isinstance(value, dict):
        raise ValueError(f"{where} must be a map with the keys {', '.join(types)}")
    words = {int: "a number", list: "a list", str: "a string", bool: "true or false"}
    for key, item in value.items():
        if key not in types:
            raise ValueError(f"{where}: unknown key `{key}`; there are {', '.join(types)}")
        if not isinstance(item, types[key]):
            raise ValueError(f"{where}: `{key}` must be {words[types[key]]}")
