"""Keeps the values of Secrets out of all that `preview` and `explore` print or write. Pure."""

import functools
import re
from collections.abc import Iterable, Iterator
from typing import Any

from podling.controls.traces.records import HIDDEN
from podling.kube import kinds
from podling.kube.objects import meta, secret_values
from podling.kube.objects.meta import Object
from podling.tools.preview.fields import Field
from podling.tools.preview.spellings import LENGTH_MIN, Span, Spellings
from podling.tools.preview.state import Key, State, of_kind

_REMEMBERED_TEXTS = 1024
_SECRET_MAPS = ("data.", "stringData.", "metadata.annotations.")
"""kubectl and other tools copy a Secret's data into its annotations."""
_BLOCK = r"(?m)^( *+).*?(?:{})(?P<data>.*(?:\n+\1 .*)*)"
"""What follows a key: the rest of its line, and the lines that are indented further."""
_DATA = re.compile(_BLOCK.format(r"""["'](?:data|stringData)\\*["']:|\bstringData:"""))
_YAML_DATA = re.compile(_BLOCK.format(r"\bdata:(?=\s*(?:$|[{#]))"))
_YAML_DOCUMENT = re.compile(r"(?ms).+?(?:^---|\Z)")
_YAML_KIND = re.compile(r"""\bkind: *["']?Secret\b""")
_LITERAL = re.compile(r"""--from-literal[= ](?P<data>(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|\S)+)""")


class Secrecy:
    """Knows the values of the Secrets in some states of a cluster, and those that are added."""

    def __init__(self, *states: State) -> None:
        self.public_names: list[str] = []
        """Names whose substrings `add` skips, because redacting a known name would reveal them."""
        self._known: set[bytes] = set()
        self._spellings = Spellings()
        self._find = functools.lru_cache(_REMEMBERED_TEXTS)(self._spellings.find)
        self.learn(*states)

    @property
    def values(self) -> set[bytes]:
        return self._known.copy()

    def learn(self, *states: State) -> None:
        for state in states:
            for key, secret in of_kind(state, kinds.SECRET).items():
                self.add(secret_values.of(secret, key.namespace))

    def add(self, values: Iterable[bytes]) -> None:
        for value in set(values) - self._known:
            is_public = any(value in name.encode() for name in self.public_names)
            if len(value) < LENGTH_MIN or not is_public:
                self._spellings.add(value)
                # Another thread's search could put an outdated result into a cleared cache.
                self._find = functools.lru_cache(_REMEMBERED_TEXTS)(self._spellings.find)
            self._known.add(value)

    def hide(self, value: Any) -> Any:
        """Replace the Secrets' values wherever they occur, as in a ConfigMap that repeats one."""
        if isinstance(value, dict):
            return {self.hide(key): self.hide(each) for key, each in value.items()}
        if isinstance(value, list):
            return [self.hide(each) for each in value]
        spans = self._find(str(value))
        return _redact_spans(str(value), spans) if spans else value

    def fields(self, fields: Iterable[Field], key: Key, obj: Object) -> tuple[Field, ...]:
        """Return an object's changed fields with the values of Secrets redacted."""
        maps = _SECRET_MAPS if key.is_a(kinds.SECRET) or is_release(key.kind, obj) else ()
        return tuple(
            Field(each.path, *(None if v is None else HIDDEN for v in (each.old, each.new)))
            if each.path.startswith(maps)
            else Field(*self.hide([each.path, each.old, each.new]))
            for each in fields
        )

    def object(self, obj: Object) -> Object:
        """Return an object with the values of Secrets redacted, except in its kind and name."""
        metadata = obj["metadata"]
        texts = {name: metadata[name] for name in ("labels", "annotations") if name in metadata}
        shown = obj | {"metadata": metadata | self.hide(texts)}
        for name in obj.keys() - {"apiVersion", "kind", "metadata"}:
            shown[name] = self.hide(obj[name])
        if is_release(obj.get("kind", ""), obj):
            shown["data"] = dict.fromkeys(obj.get("data") or (), HIDDEN)
        return shown

    def output(self, text: str) -> str:
        """Return a program's output with known Secret values and Secret-like data redacted."""
        known = self._spellings.find(text) + self._spellings.find_short(text)
        return _redact_spans(text, [*known, *_quoted_secrets(text)])

    def command(self, text: str) -> str:
        """Redact a command. To keep it usable, heuristics apply only if it mentions a secret."""
        return self.output(text) if "secret" in text.lower() else str(self.hide(text))


def is_release(kind: str, obj: Object) -> bool:
    """Whether this is a ConfigMap with a Helm release, which includes the release's Secrets."""
    return kind == "ConfigMap" and meta.labels(obj).get("owner") == "helm"


def _quoted_secrets(text: str) -> Iterator[Span]:
    """Find Secret data by its syntax, since a client may print a Secret that it never sent."""
    found = [*_DATA.finditer(text), *_LITERAL.finditer(text)]
    for document in _YAML_DOCUMENT.finditer(text):
        if _YAML_KIND.search(document[0]):
            found += _YAML_DATA.finditer(text, *document.span())
    return (each.span("data") for each in found)


def _redact_spans(text: str, spans: Iterable[Span]) -> str:
    parts: list[str] = []
    done = 0
    for start, end in sorted(spans):
        if start > done or not parts:
            parts += text[done:start], HIDDEN
        done = max(done, end)
    return "".join([*parts, text[done:]])
