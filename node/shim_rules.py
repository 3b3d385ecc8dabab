"""Hands a node's packet rules to its shim, and the calls that the shim denies back.

The rules are a file in the shim's state directory, so they stay in force while the node process
restarts. Its first line is the path of a named pipe, to which the shim writes a line per denial.
"""

import contextlib
import logging
import os
from collections.abc import Iterator
from pathlib import Path

from podling.firewall import packet_rules
from podling.firewall.packet_rules import Call, Rules

log = logging.getLogger(__name__)


class ShimRules:
    """The rules file of one shim. It exists only while the cluster has NetworkPolicies."""

    def __init__(self, shim_state: Path) -> None:
        self._path = shim_state / f"packet-rules-{packet_rules.FORMAT}"
        self._version = (0, 0, 0)
        self._rules: Rules | None = None
        self._pipe = ""

    @property
    def exists(self) -> bool:
        return self._path.exists()

    def write(self, rules: Rules, pipe: Path) -> None:
        """Replace the rules. Raises OSError."""
        new = self._path.with_suffix(".new")
        new.write_text(f"{pipe}\n{packet_rules.encode(rules)}")
        new.replace(self._path)

    def remove(self) -> None:
        self._path.unlink(missing_ok=True)

    def current(self) -> Rules | None:
        """Return the rules in force. Unless they have changed, this costs one system call."""
        try:
            found = os.stat(self._path)
            version = found.st_ino, found.st_mtime_ns, found.st_size
            if version != self._version:
                self._version = version
                self._pipe, _, text = self._path.read_text().rpartition("\n")
                self._rules = packet_rules.decode(text)
        except FileNotFoundError:
            self._version, self._rules = (0, 0, 0), None
        except (OSError, ValueError) as error:
            log.error("cannot read %s, so the previous rules stay in force: %s", self._path, error)
        return self._rules

    def report(self, call: Call) -> None:
        """Tell the node process about a denied call, unless it is down or behind."""
        with contextlib.suppress(OSError):
            pipe = os.open(self._pipe, os.O_WRONLY | os.O_NONBLOCK | os.O_CLOEXEC)
            try:
                os.write(pipe, " ".join(map(str, call)).encode() + b"\n")
            finally:
                os.close(pipe)


def read_reports(data: bytes) -> Iterator[Call]:
    """Parse what `report` wrote; each call once."""
    for line in dict.fromkeys(data.splitlines()):
        with contextlib.suppress(ValueError):
            source, destination, protocol, port = line.decode().split()
            yield Call(int(source), int(destination), protocol, int(port))
