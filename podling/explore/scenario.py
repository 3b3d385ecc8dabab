"""What to explore, and the file in which that can be kept."""

import dataclasses
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import msgspec

from podling.aiokit import durations
from podling.explore.errors import ExploreError
from podling.explore.ignoring import Ignored
from podling.kube.encoding import config_files
from podling.preview.secrecy import Secrecy
from podling.testing.commands import CommandError, refuse_other_clusters
from podling.testing.handle import ClusterFork

#: A shell command, or a function that is called with the cluster of one run.
Step = str | Callable[[ClusterFork], object]

VERSION = "1"
PARALLEL_MAX = 64
FILE_MAX = 1 << 20
_DURATIONS = ("settle", "patience", "timeout", "budget")


@dataclass(frozen=True, slots=True)
class Scenario:
    """An operator, what its user does, and how to judge it. Durations are in seconds.

    docs/guide/explore.md describes the fields. Raises ExploreError if one is invalid.
    """

    operator: str | Sequence[str] = ()
    steps: Sequence[Step] = ()
    setup: Sequence[Step] = ()
    ignore: Sequence[str] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    service_account: str | None = None
    webhook_port: int | str | None = None
    cwd: Path | None = None
    only: Sequence[str] = ()
    parallel: int = 16
    settle: float = 3.0
    patience: float | None = None
    timeout: float = 60.0
    budget: float = 600.0
    secrecy: Secrecy = field(default_factory=Secrecy, init=False, repr=False, compare=False)
    """Learns the values of Secrets from all runs of this scenario."""

    def __post_init__(self) -> None:
        for name in ("steps", "setup", "ignore", "only"):
            if isinstance(getattr(self, name), str) or callable(getattr(self, name)):
                raise ExploreError(f"{name} must be a list")
        for name in _DURATIONS:
            if (seconds := getattr(self, name)) is not None and not seconds > 0:
                raise ExploreError(f"{name} must be longer than zero")
        if not 1 <= self.parallel <= PARALLEL_MAX:
            raise ExploreError(f"parallel must be between 1 and {PARALLEL_MAX}")
        Ignored(self.ignore)
        for command in (self.operator, *self.setup, *self.steps):
            try:
                if not callable(command):
                    refuse_other_clusters(command)
            except CommandError as error:
                raise ExploreError(self.secrecy.command(str(error))) from None

    def title(self, step: int) -> str:
        """Return how messages refer to a step. Step 0 is the start of the operator."""
        if not step:
            return "the operator's start"
        return f"step {step} ({self.name_of(self.steps[step - 1])})"

    def name_of(self, step: Step) -> str:
        if isinstance(step, str):
            return " ".join(self.secrecy.command(step).split())
        return getattr(step, "__name__", "function")


class _File(msgspec.Struct, rename="camel", forbid_unknown_fields=True, omit_defaults=True):
    version: str
    operator: str | list[str] = ""
    steps: list[str] = []
    setup: list[str] = []
    ignore: list[str] = []
    env: dict[str, str] = {}
    service_account: str = ""
    webhook_port: str = ""
    parallel: int | None = None
    settle: str = ""
    patience: str = ""
    timeout: str = ""
    budget: str = ""


def load(path: Path) -> Scenario:
    """Read a scenario file. Its commands run in its directory. Raises ExploreError."""
    try:
        with path.open("rb") as source:
            text = source.read(FILE_MAX + 1)
        if len(text) > FILE_MAX:
            raise ExploreError(f"it is larger than {FILE_MAX >> 20} MiB")
        content = config_files.parse(text, config_files.as_typed, unique=True)
        if isinstance(content, dict) and content.get("version", VERSION) != VERSION:
            raise ExploreError(f"the version must be {VERSION}; a later one needs a newer Podling")
        file = msgspec.structs.asdict(msgspec.convert(content, _File, strict=False))
        del file["version"]
        given: dict[str, Any] = {name: value for name, value in file.items() if value or value == 0}
        given |= {name: durations.parse_option(given[name]) for name in _DURATIONS if name in given}
        return dataclasses.replace(Scenario(cwd=path.absolute().parent), **given)
    except (OSError, ValueError, RecursionError, ExploreError) as error:
        raise ExploreError(f"{path}: {error}") from None
