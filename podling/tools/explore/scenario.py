"""What to explore, and the file in which that can be kept."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import msgspec
import yaml

from podling.tools.explore.errors import ExploreError
from podling.tools.explore.observing.ignoring import Ignored
from podling.tools.harness.handle import ClusterFork
from podling.tools.judging import scenario_files
from podling.tools.judging.commands import CommandError, refuse_other_clusters
from podling.tools.preview.secrecy import Secrecy

#: A shell command, or a function that is called with the cluster of one run.
Step = str | Callable[[ClusterFork], object]

PARALLEL_MAX = 100
_DURATIONS = ("settle", "patience", "timeout", "budget")


class Answer(msgspec.Struct, rename="camel", forbid_unknown_fields=True, omit_defaults=True):
    """What `exec` returns in the simulated pods. The command and the pod are patterns."""

    command: str
    output: str = ""
    exit_code: int = 0
    pod: str = "*"


@dataclass(frozen=True, slots=True)
class Scenario:
    """An operator, what its user does, and how to judge it. Durations are in seconds.

    docs/reference/explore.md describes the fields. Raises ExploreError if one is invalid.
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
    parallel: int | None = None
    settle: float = 3.0
    patience: float | None = None
    timeout: float = 60.0
    budget: float = 600.0
    sample: str | Path | None = None
    beside: Sequence[str] = ()
    exec: Sequence[Answer | Mapping[str, object]] = ()
    require_all: bool = field(default=False, kw_only=True)
    trials: bool = field(default=False, kw_only=True)
    upgrade_from: str | Sequence[str] = field(default="", kw_only=True)
    skip: Sequence[str] = field(default=(), kw_only=True)
    secrecy: Secrecy = field(default_factory=Secrecy, kw_only=True, repr=False, compare=False)
    """Learns the values of Secrets from all runs of this scenario."""

    def __post_init__(self) -> None:
        for name in ("steps", "setup", "ignore", "only", "skip", "beside", "exec"):
            if isinstance(getattr(self, name), str) or callable(getattr(self, name)):
                raise ExploreError(f"{name} must be a list")
        for name in _DURATIONS:
            if (seconds := getattr(self, name)) is not None and not seconds > 0:
                raise ExploreError(f"{name} must be longer than zero")
        if self.parallel is not None and not 1 <= self.parallel <= PARALLEL_MAX:
            raise ExploreError(f"parallel must be between 1 and {PARALLEL_MAX}")
        if self.sample and self.steps:
            raise ExploreError("give either steps, or a sample from which they are made")
        try:
            msgspec.convert(self.exec, list[Answer])
        except msgspec.ValidationError as error:
            raise ExploreError(f"exec: {error}") from None
        Ignored(self.ignore)
        old = [self.upgrade_from] if self.upgrade_from else []
        for command in (self.operator, *old, *self.setup, *self.steps, *self.beside):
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


class _File(scenario_files.Form):
    operator: str | list[str] = ""
    steps: list[str] = msgspec.field(default_factory=list)
    setup: list[str] = msgspec.field(default_factory=list)
    ignore: list[str] = msgspec.field(default_factory=list)
    env: dict[str, str] = msgspec.field(default_factory=dict)
    sample: str = ""
    beside: list[str] = msgspec.field(default_factory=list)
    exec: list[Answer] = msgspec.field(default_factory=list)
    only: list[str] = msgspec.field(default_factory=list)
    service_account: str = ""
    webhook_port: str = ""
    parallel: int | None = None
    settle: str = ""
    patience: str = ""
    timeout: str = ""
    budget: str = ""
    require_all: bool = False
    trials: bool = False
    upgrade_from: str | list[str] = ""
    skip: list[str] = msgspec.field(default_factory=list)


def load(path: Path) -> Scenario:
    """Read a scenario file. Its commands run in its directory. Raises ExploreError."""
    try:
        return Scenario(**scenario_files.read(path, _File, _DURATIONS))
    except (ValueError, ExploreError) as error:
        raise ExploreError(f"{path}: {error}") from None


def dump(scenario: Scenario) -> str:
    """Return the text of the scenario's file, or nothing if it has functions as steps."""
    if any(map(callable, (*scenario.setup, *scenario.steps))):
        return ""
    content: dict[str, object] = {"version": int(scenario_files.VERSION)}
    for key in msgspec.structs.fields(_File)[1:]:
        value = getattr(scenario, key.name)
        if value and value != getattr(Scenario(), key.name):
            plain = msgspec.to_builtins(value, enc_hook=str)
            content[key.encode_name] = f"{value:g}s" if key.name in _DURATIONS else plain
    return yaml.safe_dump(content, sort_keys=False, width=1000).rstrip()
