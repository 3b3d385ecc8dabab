"""Reads single values of a compose file, in which every scalar is text. Pure.

Every function raises ValueError, with a sentence for the user.
"""

import posixpath
import re
import shlex
from collections.abc import Collection
from typing import Any

from podling.aiokit.timing import durations
from podling.deploy.model import Healthcheck, HostPort, Port

PORTS_MAX = 100
_PORT = re.compile(
    r"(?:(?:(?P<address>.*):)?(?P<host>\d{0,5})(?:-\d{1,5})?:)?"
    r"(?P<first>\d{1,5})(?:-(?P<last>\d{1,5}))?(?:/(?P<protocol>tcp|udp))?",
    re.I | re.A,
)
_OPERATOR = re.compile(r"""(?:\\.|'[^']*'|"(?:\\.|[^"\\])*"|([;&|<>]))""", re.DOTALL)
_SIZE = re.compile(r"(\d{1,15}(?:\.\d+)?) ?([kmgt]?)i?b?", re.I | re.A)


class Interpolated(str):
    """A string into which a variable was substituted, so that it may contain a secret.

    `template` is the string as it was before the substitution.
    """

    __slots__ = ("template",)
    template: str


def filled(text: str, template: str) -> Interpolated:
    result = Interpolated(text)
    result.template = template
    return result


def assignments(value: Any) -> dict[str, Any]:
    """Read a mapping, or a list of `NAME=VALUE` and `NAME`."""
    return dict(map(_assignment, value)) if isinstance(value, list) else mapping(value)


def _assignment(item: Any) -> tuple[str, str | None]:
    name, equals, value = text(item).partition("=")
    if not (equals and isinstance(item, Interpolated)):
        return name, value if equals else None
    if item.template.startswith(f"{name}="):
        return name, filled(value, item.template.removeprefix(f"{name}="))
    return name, filled(value, value.replace("$", "$$"))  # A variable has made the name.


def several(value: Any) -> list[Any]:
    """Return a list as it is, and wrap any other value in a list."""
    return value if isinstance(value, list) else [value]


def names(value: Any) -> dict[str, Any]:
    """Return a mapping as it is, and turn a list of names into a mapping with those keys."""
    return dict.fromkeys(map(text, value)) if isinstance(value, list) else mapping(value)


def text(value: Any) -> str:
    if not isinstance(value, str):
        raise ValueError("expected a single value")
    return value


def items(value: Any) -> list[Any]:
    if not isinstance(value, list):
        raise ValueError("expected a list")
    return value


def mapping(value: Any, keys: Collection[str] | None = None) -> dict[str, Any]:
    """Return a YAML value as a mapping. If `keys` is given, any other key is an error, except that
    `x-` extensions are dropped.
    """
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise ValueError("expected a mapping")
    if keys is None:
        return value
    if others := [each for each in value if each not in keys and not each.startswith("x-")]:
        if (meant := others[0].replace("-", "_")) in keys:
            raise ValueError(f"`{others[0]}` is not supported; write `{meant}`")
        raise ValueError(f"`{'`, `'.join(others)}` is not supported; remove it")
    return {key: each for key, each in value.items() if key in keys and each is not None}


def flag(value: Any) -> bool:
    word = text(value).lower()
    if word not in ("true", "yes", "on", "y", "false", "no", "off", "n"):
        raise ValueError("expected true or false")
    return word in ("true", "yes", "on", "y")


def number(value: Any, digits: int = 9) -> int:
    if not re.fullmatch(f"[0-9]{{1,{digits}}}", text(value)):
        raise ValueError(f"{value!r} is not a whole number")
    return int(value)


def seconds(value: Any) -> float:
    if not 0 <= (length := durations.parse(text(value))) <= 86400:
        raise ValueError("expected a duration from 0s to 24h")
    return length


def size(value: Any) -> str:
    if not (found := _SIZE.fullmatch(text(value))):
        raise ValueError(f"{value!r} is not a size, such as 512m")
    return str(int(float(found[1]) * 1024 ** " kmgt".index(found[2].lower() or " ")))


def cores(value: Any) -> str:
    if not re.fullmatch(r"[0-9]{1,4}(\.[0-9]*)?|\.[0-9]+", text(value)):
        raise ValueError(f"{value!r} is not a number of cores, such as 0.5")
    return str(round(float(value) * 1000)) + "m"


def absolute(value: Any) -> str:
    if not text(value).startswith("/"):
        raise ValueError(f"{value!r} is not an absolute path")
    return posixpath.normpath(text(value))


def words(value: Any) -> list[str]:
    if not isinstance(value, str):
        return list(map(text, items(value)))
    if operator := next(filter(None, _OPERATOR.findall(value)), None):
        raise ValueError(
            f"no shell reads `{operator}`, because the command is run directly, and Compose would "
            "drop the rest of it; use sh -c '...'"
        )
    return shlex.split(value)


def user(value: Any) -> str:
    if not re.fullmatch(r"([-.\w]{1,32}(:[-.\w]{1,32})?)?", text(value), re.ASCII):
        raise ValueError("expected a user's name or ID, perhaps with `:GROUP`")
    return ":".join("0" if each == "root" else each for each in value.split(":"))


def ports(value: Any, *, is_published: bool) -> tuple[list[Port], list[HostPort]]:
    if isinstance(value, dict):
        keys = "target", "published", "host_ip", "protocol", "mode", "name", "app_protocol"
        long = {"host_ip": "", "published": "", "target": "", "protocol": "tcp"}
        parts = [text((long | mapping(value, keys))[each]) for each in long]
        value = "{}:{}:{}/{}".format(*parts)
    if not (found := _PORT.fullmatch(text(value))):
        raise ValueError(f"{value!r} is not a TCP or UDP port, such as 8080:80")
    first, last = int(found["first"]), int(found["last"] or found["first"])
    host = int(found["host"] or 0)
    if not 0 < first <= last < min(1 << 16, first + PORTS_MAX) or host + last - first >= 1 << 16:
        rule = f"a port is from 1 to 65535, and a range has at most {PORTS_MAX}"
        raise ValueError(f"{value!r} is out of range: {rule}")
    given = (found["address"] or "").strip("[]")
    address = {"": "127.0.0.1", "::1": "127.0.0.1", "::": "0.0.0.0"}.get(given, given)
    if not re.fullmatch(r"\d{1,3}(\.\d{1,3}){3}", address):
        raise ValueError(f"{given} is not an IPv4 address")
    is_local, protocol = bool(given) and address != "0.0.0.0", (found["protocol"] or "tcp").upper()
    numbers = range(first, last + 1)
    return (
        [Port(each, protocol, is_published, is_local) for each in numbers],
        [
            HostPort(address, host + it - first, it, protocol)
            for it in numbers
            if host and is_published
        ],
    )


def ulimit(value: Any) -> str:
    given = mapping(value, ("soft", "hard")) if isinstance(value, dict) else {"soft": value}
    both = text(given.get("soft")), text(given.get("hard", given.get("soft")))
    return ":".join(each if each == "-1" else str(number(each, 19)) for each in both)


def healthcheck(value: Any) -> Healthcheck | None:
    keys = "test", "interval", "timeout", "retries", "start_period", "start_interval", "disable"
    given = mapping(value, keys)
    test = given.get("test", ["NONE"])
    command: list[str]
    match ["CMD-SHELL", test] if isinstance(test, str) else words(test):
        case _ if flag(given.get("disable", "false")):
            return None
        case ["NONE", *_]:
            return None
        case ["CMD", *command] if command:
            pass
        case ["CMD-SHELL", *script] if script:
            command = ["sh", "-c", *script]
        case _:
            raise ValueError("`test` must be text, or a list that starts with CMD or CMD-SHELL")
    interval, timeout = (seconds(given.get(key, "30s")) or 30 for key in ("interval", "timeout"))
    return Healthcheck(command, interval, timeout, number(given.get("retries", "3")) or 3)
