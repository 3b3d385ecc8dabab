"""Validates names and labels. Each function returns a list of errors in upstream's wording.

An empty list means that the value is valid. Sources: RFC 1123, RFC 1035 and the Kubernetes pages
"Object names and IDs" and "Labels and selectors". Messages are those of kube-apiserver 1.37.
"""

import re

DNS_LABEL_MAX = 63
DNS_SUBDOMAIN_MAX = 253
LABEL_VALUE_MAX = 63

_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_SUBDOMAIN = rf"{_LABEL}(\.{_LABEL})*"
_WILDCARD = rf"\*\.{_SUBDOMAIN}"
_LABEL_1035 = "[a-z]([-a-z0-9]*[a-z0-9])?"
_QUALIFIED = "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
_CONFIG_KEY = "[-._a-zA-Z0-9]+"
_PORT_NAME = "[-a-z0-9]+"

_LABEL_RE = re.compile(_LABEL)
_SUBDOMAIN_RE = re.compile(_SUBDOMAIN)
_WILDCARD_RE = re.compile(_WILDCARD)
_LABEL_1035_RE = re.compile(_LABEL_1035)
_QUALIFIED_RE = re.compile(_QUALIFIED)
_LABEL_VALUE_RE = re.compile(f"({_QUALIFIED})?")
_CONFIG_KEY_RE = re.compile(_CONFIG_KEY)
_PORT_NAME_RE = re.compile(_PORT_NAME)


def _too_long(limit: int, unit: str = "characters") -> str:
    """Return the length error. Upstream always counts bytes, but says "bytes" only for labels."""
    return f"must be no more than {limit} {unit}"


def _regex_error(text: str, pattern: str, *examples: str) -> str:
    """Format a pattern error exactly as upstream does, including the double space before `or`."""
    hint = " or ".join(f"'{example}', " for example in examples)
    return f"{text} (e.g. {hint}regex used for validation is '{pattern}')"


_LABEL_TEXT = _regex_error(
    "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', "
    "and must start and end with an alphanumeric character",
    _LABEL, "my-name", "123-abc",
)  # fmt: skip
_SUBDOMAIN_TEXT = _regex_error(
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, "
    "'-' or '.', and must start and end with an alphanumeric character",
    _SUBDOMAIN, "example.com",
)  # fmt: skip
_WILDCARD_TEXT = _regex_error(
    "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS subdomain, "
    "which must consist of lower case alphanumeric characters, '-' or '.' and end with an "
    "alphanumeric character",
    _WILDCARD, "*.example.com",
)  # fmt: skip
_LABEL_1035_TEXT = _regex_error(
    "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with "
    "an alphabetic character, and end with an alphanumeric character",
    _LABEL_1035, "my-name", "abc-123",
)  # fmt: skip
_QUALIFIED_TEXT = _regex_error(
    "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with "
    "an alphanumeric character",
    _QUALIFIED, "MyName", "my.name", "123-abc",
)  # fmt: skip
_LABEL_VALUE_TEXT = _regex_error(
    "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' "
    "or '.', and must start and end with an alphanumeric character",
    f"({_QUALIFIED})?", "MyValue", "my_value", "12345",
)  # fmt: skip
_CONFIG_KEY_TEXT = _regex_error(
    "a valid config key must consist of alphanumeric characters, '-', '_' or '.'",
    _CONFIG_KEY, "key.name", "KEY_NAME", "key-name",
)  # fmt: skip


def dns_label_errors(value: str) -> list[str]:
    """Validate an RFC 1123 label, as used for names of namespaces, containers and volumes."""
    is_domain = "." in value and _SUBDOMAIN_RE.fullmatch(value)
    text = "must not contain dots" if is_domain else _LABEL_TEXT
    return _check(value, _LABEL_RE, DNS_LABEL_MAX, text)


def dns_subdomain_errors(value: str) -> list[str]:
    """Validate an RFC 1123 subdomain, as used for the names of most objects."""
    return _check(value, _SUBDOMAIN_RE, DNS_SUBDOMAIN_MAX, _SUBDOMAIN_TEXT)


def wildcard_subdomain_errors(value: str) -> list[str]:
    """Validate a wildcard host such as `*.example.com`, as used in an Ingress."""
    return _check(value, _WILDCARD_RE, DNS_SUBDOMAIN_MAX, _WILDCARD_TEXT)


def rfc1035_label_errors(value: str) -> list[str]:
    """Validate an RFC 1035 label, as used for Services, whose DNS names may not start with a
    digit.
    """
    return _check(value, _LABEL_1035_RE, DNS_LABEL_MAX, _LABEL_1035_TEXT)


def label_value_errors(value: str) -> list[str]:
    return _check(value, _LABEL_VALUE_RE, LABEL_VALUE_MAX, _LABEL_VALUE_TEXT, "bytes")


def _check(
    value: str, pattern: re.Pattern[str], limit: int, text: str, unit: str = "characters"
) -> list[str]:
    if len(value) <= limit and pattern.fullmatch(value):  # All patterns are of ASCII only.
        return []
    errors = [_too_long(limit, unit)] if len(value.encode("utf-8", "replace")) > limit else []
    if pattern.fullmatch(value) is None:
        errors.append(text)
    return errors


def qualified_name_errors(value: str) -> list[str]:
    """Validate `name` or `prefix/name`: label and annotation keys, resources and condition
    types.
    """
    prefix, slash, name = value.rpartition("/")
    errors: list[str] = []
    if "/" in prefix:
        return [
            f"a qualified name {_QUALIFIED_TEXT} with an optional DNS subdomain prefix and '/' "
            "(e.g. 'example.com/MyName')"
        ]
    if slash and not prefix:
        errors.append("prefix part must be non-empty")
    elif slash:
        errors += [f"prefix part {text}" for text in dns_subdomain_errors(prefix)]
    if not name:
        errors.append("name part must be non-empty")
    elif len(name.encode("utf-8", "replace")) > LABEL_VALUE_MAX:
        errors.append(f"name part {_too_long(LABEL_VALUE_MAX, 'bytes')}")
    if _QUALIFIED_RE.fullmatch(name) is None:
        errors.append(f"name part {_QUALIFIED_TEXT}")
    return errors


def config_key_errors(value: str) -> list[str]:
    """Validate a key of a ConfigMap or Secret, which may become a file name."""
    errors = _check(value, _CONFIG_KEY_RE, DNS_SUBDOMAIN_MAX, _CONFIG_KEY_TEXT)
    if value == ".":
        errors.append("must not be '.'")
    elif value == "..":
        errors.append("must not be '..'")
    elif value.startswith(".."):
        errors.append("must not start with '..'")
    return errors


def environment_name_errors(value: str) -> list[str]:
    """Validate an environment variable name: printable ASCII without `=`, as since Kubernetes
    1.34.
    """
    if not value:
        return ["environment variable name must be non-empty"]
    if all(" " <= character <= "~" and character != "=" for character in value):
        return []
    return [
        "a valid environment variable name must consist only of printable ASCII characters "
        "other than '='"
    ]


def port_name_errors(value: str) -> list[str]:
    """Validate an IANA service name, as used for names of container and Service ports."""
    errors: list[str] = []
    if len(value) > 15:
        errors.append(_too_long(15))
    if _PORT_NAME_RE.fullmatch(value) is None:
        errors.append("must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)")
    if not any("a" <= character <= "z" for character in value):
        errors.append("must contain at least one letter (a-z)")
    if "--" in value:
        errors.append("must not contain consecutive hyphens")
    if value.startswith("-") or value.endswith("-"):
        errors.append("must not begin or end with a hyphen")
    return errors


def port_number_errors(value: int) -> list[str]:
    return [] if 1 <= value <= 65535 else ["must be between 1 and 65535, inclusive"]


def path_segment_errors(value: str) -> list[str]:
    """Validate a name that only has to fit into a URL path, such as that of an RBAC role."""
    if value in (".", ".."):
        return [f"may not be '{value}'"]
    return [f"may not contain '{mark}'" for mark in ("/", "%") if mark in value]
