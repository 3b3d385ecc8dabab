"""Records which Podling version each running process has loaded, as an upgrade only replaces files.

`run/NAME.version` holds `PID VERSION SHIM_PROTOCOL`, in every release that writes it.
`run/NAME.python` names files of the process's Python and packages, which show whether those were
replaced.
"""

import contextlib
import functools
import json
import os
from dataclasses import dataclass, field
from pathlib import Path

import yaml

import podling
from podling.cluster.layout import Layout
from podling.launcher.forking import process_lock
from podling.node.runtime.shim import protocol
from podling.version import numbers

RECORD_BYTES = 128
"""The fixed size of a version file, so that it can be overwritten in place even on a full disk."""


@dataclass(frozen=True, slots=True)
class Code:
    """A Podling version and the version of the protocol between its kubelets and shims."""

    version: str
    shim_protocol: int
    is_replaced: bool = field(default=False, compare=False)
    """Whether its Python or packages have been replaced, so that further imports may fail."""

    def is_newer_than(self, other: Code) -> bool:
        return numbers(self.version) > numbers(other.version)


STARTING = Code("(version unknown)", protocol.VERSION)
"""Stands for the code of a process that has not written its record yet."""


def installed() -> Code:
    """Return the Podling version and shim protocol version of this process."""
    return Code(podling.__version__, protocol.VERSION)


def reserve(layout: Layout, name: str) -> None:
    """Reserve disk space for `record` before the process starts. Raises OSError on a full disk."""
    descriptor = os.open(layout.version(name), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    with open(descriptor, "wb") as file:
        file.write(b" " * (RECORD_BYTES - os.fstat(descriptor).st_size))


def record(layout: Layout, name: str, pid: int) -> None:
    """Write the version file of the process `name`, which runs the same code as this one."""
    code = installed()
    text = f"{pid} {code.version} {code.shim_protocol}".ljust(RECORD_BYTES)
    with contextlib.suppress(OSError):  # At worst it counts as old, and `up` restarts it.
        descriptor = os.open(layout.version(name), os.O_WRONLY | os.O_CREAT, 0o600)
        with open(descriptor, "w") as file:
            file.write(text)
        _python_file(layout, name).write_text(json.dumps({pid: _installation()}))


def of(layout: Layout, name: str) -> Code | None:
    """Return the version that the process `name` runs, or None if it is not running."""
    holder = process_lock.holder(layout.lock(name))
    if holder is None:
        return None
    with contextlib.suppress(OSError, ValueError):
        pid, version, shim_protocol = layout.version(name).read_text().split()
        if int(pid) == holder.pid:
            return Code(version, int(shim_protocol), _is_replaced(layout, name, pid))
    return STARTING


def was_installed(layout: Layout, name: str) -> bool:
    """Return whether the process `name` had the installed version when it last started."""
    with contextlib.suppress(OSError):
        return installed().version in layout.version(name).read_text().split()
    return False


def _python_file(layout: Layout, name: str) -> Path:
    return layout.version(name).with_suffix(".python")


@functools.cache  # A fork has the modules of its parent, whatever is on disk by then.
def _installation() -> dict[str, int | None]:
    """Return files that must remain, each with its modification time if that must remain too.

    A distribution's security update rewrites the standard library in place, which does no harm.
    """
    files = dict.fromkeys(filter(os.path.exists, (os.__file__, podling.__file__)))
    return {**files, yaml.__file__: os.stat(yaml.__file__).st_mtime_ns}


def _is_replaced(layout: Layout, name: str, pid: str) -> bool:
    with contextlib.suppress(OSError, ValueError, KeyError):
        files = json.loads(_python_file(layout, name).read_text())[pid]
        try:
            return any(at not in (None, os.stat(path).st_mtime_ns) for path, at in files.items())
        except FileNotFoundError:
            return True
    return False
