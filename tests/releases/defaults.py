"""Lists the defaults of the public fields and arguments of the Podling that this Python imports.

Run as a program by the Python of a release, with that release's `surface.txt` on standard input.
It imports nothing of the tests. A default that is not plain data, such as a clock, is left out.
"""

import dataclasses
import enum
import inspect
import pkgutil
import sys
from collections.abc import Iterable, Iterator, Mapping

import msgspec


def lines(surface: Iterable[str]) -> Iterator[str]:
    """Yield lines such as `podling.kube.client.client:Client.list(limit) = 500`."""
    for line in surface:
        kind, _, rest = line.partition(" ")
        name, is_called, _ = rest.partition("(")
        if kind == "python" and is_called:
            for parameter, default in _defaults(pkgutil.resolve_name(name)).items():
                if (text := _shown(default)) is not None:
                    yield f"{name}({parameter}) = {text}"


def _defaults(value: object) -> dict[str, object]:
    if not callable(value):
        return {}
    defaults = {name: each.default for name, each in inspect.signature(value).parameters.items()}
    fields = ()
    if dataclasses.is_dataclass(value):
        fields = dataclasses.fields(value)
    elif inspect.isclass(value) and issubclass(value, msgspec.Struct):
        fields = msgspec.structs.fields(value)
    for field in fields:
        if field.name in defaults and field.default_factory in (dict, list, set):
            defaults[field.name] = field.default_factory()
    return defaults


def _shown(value: object) -> str | None:
    if isinstance(value, enum.Enum):
        return f"{type(value).__name__}.{value.name}"
    if value is None or isinstance(value, int | float | str | bytes):
        return repr(value)
    if isinstance(value, Mapping):
        return None if value else "{}"
    if isinstance(value, tuple | list | set | frozenset):
        items = [_shown(each) for each in value]
        if None not in items:
            ordered = items if isinstance(value, tuple | list) else sorted(items)
            return f"{type(value).__name__}({', '.join(ordered)})"
    return None


if __name__ == "__main__":
    print("\n".join(lines(sys.stdin)))  # noqa: T201
