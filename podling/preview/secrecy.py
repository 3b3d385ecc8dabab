"""Keeps the values of Secrets out of a report, and out of a command's output. Pure."""

import base64
import json
import re
from collections.abc import Iterable
from typing import Any

from podling.controls.traces.records import HIDDEN
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.preview.fields import Field
from podling.preview.state import Key, State, of_kind

LENGTH_MIN = 6
"""Shorter values, such as `1` or `true`, are not looked for in other objects."""
_SECRET_MAPS = ("data.", "stringData.", "metadata.annotations.")
"""kubectl and other tools copy a Secret's data into its annotations."""
_PUBLIC = "kubernetes.io/service-account-token", "namespace"
_QUOTED_DATA = re.compile(r'("(?:data|stringData)\\*":).*')
"""kubectl quotes a patch that was refused, whose values the cluster has never stored."""


class Secrecy:
    """Knows the values of the Secrets in some states of a cluster."""

    def __init__(self, *states: State) -> None:
        self._short: set[str] = set()
        long: set[str] = set()
        for state in states:
            for secret in of_kind(state, kinds.SECRET).values():
                for key, encoded in (secret.get("data") or {}).items():
                    text = base64.b64decode(encoded or "").decode(errors="replace").strip()
                    if text and (secret.get("type"), key) != _PUBLIC:
                        forms = {encoded, text, json.dumps(text)[1:-1]}
                        (long if len(text) >= LENGTH_MIN else self._short).update(forms)
        self._long = sorted(long, key=len, reverse=True)

    def fields(self, fields: Iterable[Field], key: Key, obj: Object) -> tuple[Field, ...]:
        """Return differences of an object as they may be shown."""
        # Helm can keep its releases, which include their Secrets, in ConfigMaps too.
        is_release = key.is_a(kinds.CONFIG_MAP) and meta.labels(obj).get("owner") == "helm"
        maps = _SECRET_MAPS if is_release or key.is_a(kinds.SECRET) else ()
        return tuple(
            Field(each.path, *(None if v is None else HIDDEN for v in (each.old, each.new)))
            if each.path.startswith(maps)
            else Field(each.path, self.hide(each.old), self.hide(each.new))
            for each in fields
        )

    def output(self, text: str) -> str:
        """Return a command's output as it may be shown."""
        text = _QUOTED_DATA.sub(rf"\1{HIDDEN}", self.hide(text))
        # YAML indents each line of a value.
        for line in {line.strip() for value in self._long for line in value.split("\n")}:
            text = text.replace(line, HIDDEN) if len(line) >= LENGTH_MIN else text
        for value in self._short:
            text = re.sub(rf"(?<!\w){re.escape(value)}(?!\w)", HIDDEN, text)
        return text

    def hide(self, value: Any) -> Any:
        """Replace the Secrets' values wherever they occur, as in a ConfigMap that repeats one."""
        if isinstance(value, dict):
            return {key: self.hide(each) for key, each in value.items()}
        if isinstance(value, list):
            return [self.hide(each) for each in value]
        for secret in self._long if isinstance(value, str) else ():
            value = value.replace(secret, HIDDEN)
        return value
