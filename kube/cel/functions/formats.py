"""The CEL format library: `format.dns1123Label().validate(self.name)` has a value if invalid."""

import re
from collections.abc import Callable
from datetime import date

from podling.kube.cel.functions import urls
from podling.kube.cel.functions.function import Function, OpaqueType, method
from podling.kube.objects import names
from podling.kube.objects.timestamps import parse_time

Errors = Callable[[str], list[str]]

_UUID = re.compile(r"[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}", re.ASCII | re.IGNORECASE)
_BASE64 = re.compile(
    r"(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{4})", re.ASCII
)


def _prefix(check: Errors) -> Errors:
    """Return a variant of `check` for a `generateName` prefix, which may end in a dash."""
    return lambda text: check(text[:-2] + "a" if len(text) > 1 and text.endswith("-") else text)


def _matches(pattern: re.Pattern[str], otherwise: str) -> Errors:
    return lambda text: [] if pattern.fullmatch(text) else [otherwise]


def _parses(parse: Callable[[str], object], otherwise: str) -> Errors:
    def check(text: str) -> list[str]:
        try:
            parse(text)
        except ValueError:
            return [otherwise]
        return []

    return check


FORMATS: dict[str, Errors] = {
    "dns1123Label": names.dns_label_errors,
    "dns1123Subdomain": names.dns_subdomain_errors,
    "dns1035Label": names.rfc1035_label_errors,
    "qualifiedName": names.qualified_name_errors,
    "dns1123LabelPrefix": _prefix(names.dns_label_errors),
    "dns1123SubdomainPrefix": _prefix(names.dns_subdomain_errors),
    "dns1035LabelPrefix": _prefix(names.rfc1035_label_errors),
    "labelValue": names.label_value_errors,
    "uri": urls.errors,
    "uuid": _matches(_UUID, "does not match the UUID format"),
    "byte": _matches(_BASE64, "invalid base64"),
    "date": _parses(date.fromisoformat, "invalid date"),
    "datetime": _parses(parse_time, "invalid datetime"),
}


def _validate(name: str, text: str) -> list[str] | None:
    return FORMATS[name](text) or None


def _constant(name: str) -> Callable[[], str]:
    return lambda: name


TYPE = OpaqueType("kubernetes.NamedFormat", dump=str, load=str)
_F = TYPE.name

FUNCTIONS = (
    Function(
        "format.named", ("string",), f"optional_type<{_F}>",
        lambda name: name if name in FORMATS else None,
    ),
    *(Function(f"format.{name}", (), _F, _constant(name)) for name in FORMATS),
    method(_F, "validate", ("string",), "optional_type<list<string>>", _validate),
)  # fmt: skip
