"""Writes JSON values as YAML that every reader parses the same way, as sigs.k8s.io/yaml does.

Keys are sorted, lists are not indented under their key, long strings are not folded, and multi-line
strings are blocks. A string that any version of YAML would read as a number, a boolean or a time is
quoted.
"""

from typing import Any, Final

import yaml

from podling.kube.encoding import strict_yaml

_STRING: Final = "tag:yaml.org,2002:str"
_UNFOLDED: Final = 1 << 30
"""A line width so large that nothing is ever folded."""


class _Dumper(getattr(yaml, "CSafeDumper", yaml.SafeDumper)):  # type: ignore[misc]
    """A YAML dumper that writes no anchors, because an object's JSON has no shared parts."""

    def ignore_aliases(self, data: Any) -> bool:
        return True


def dumps(value: Any) -> bytes:
    """Return the value as one YAML document, without `---` or `...` markers."""
    written: bytes = yaml.dump(
        value, Dumper=_Dumper, encoding="utf-8", allow_unicode=True, width=_UNFOLDED
    )
    return written


def _text(dumper: Any, value: str) -> Any:
    style = None
    if "\n" in value:
        style = "|"
    elif value and not isinstance(strict_yaml.resolve(value), str):
        style = '"'
    return dumper.represent_scalar(_STRING, value, style=style)


_Dumper.add_representer(str, _text)
