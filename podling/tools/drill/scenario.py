"""What to drill, and the file in which that can be kept."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from podling.cluster.state.faults import ChaosError
from podling.kube.objects import names
from podling.tools.drill.url_requests import UrlRequest, per_second
from podling.tools.judging import scenario_files
from podling.tools.judging.commands import CommandError, refuse_other_clusters

NUMBER = "{n}"
URLS_MAX = 8
LAG_MAX = 60.0
_LIMITS = ("recovery", "request_timeout", "timeout", "budget")


class DrillError(ChaosError):
    """The application cannot be judged. The message says why."""


@dataclass(slots=True, kw_only=True)
class Scenario:
    """The options of `podling chaos drill`, with durations in seconds. Raises DrillError.

    A single text may stand for a list of one.
    """

    namespace: str = "default"
    url: Sequence[str | Mapping[str, object]] = ()
    """A mapping has the key `url`, and may have its own values for the next five options."""
    request: str = ""
    header: Sequence[str] = field(default=(), repr=False)
    data: str = ""
    expect_status: Sequence[int] = ()
    rate: str = ""
    in_pod: str = ""
    require_all: bool = False
    check: str = ""
    write: str = ""
    read: str = ""
    command: Sequence[str] = ()
    only: Sequence[str] = ()
    ignore: Sequence[str] = ()
    client_labels: Mapping[str, str] = field(default_factory=dict)
    allow_disruption: bool = False
    lag: float = 2.0
    recovery: float | None = None
    request_timeout: float = 5.0
    timeout: float = 120.0
    budget: float = 1800.0
    cwd: Path | None = None
    timelines: Path | None = None

    def __post_init__(self) -> None:
        for name in ("url", "command", "only", "ignore", "header", "expect_status"):
            if isinstance(value := getattr(self, name), str | int | Mapping):
                setattr(self, name, [value])
        for name in _LIMITS:
            if (seconds := getattr(self, name)) is not None and not seconds > 0:
                raise DrillError(f"--{name.replace('_', '-')} must be longer than zero")
        if not 0 <= self.lag <= LAG_MAX:
            raise DrillError(f"--lag must be from 0 to {LAG_MAX:g} seconds")
        if names.dns_label_errors(self.namespace):
            raise DrillError(f"{self.namespace!r} is not the name of a namespace")
        if len(self.url) > URLS_MAX:
            raise DrillError(f"give at most {URLS_MAX} URLs")
        try:
            self._check_requests()
        except (ValueError, OSError, msgspec.ValidationError) as error:
            raise DrillError(str(error)) from None
        self._check_commands()

    def requests(self) -> list[UrlRequest]:
        shared: dict[str, object] = {
            "request": self.request,
            "header": self.header,
            "data": self.data,
        }
        shared |= {"expectStatus": self.expect_status, "rate": self.rate}
        found: list[UrlRequest] = []
        for each in self.url:
            own = {"url": each} if isinstance(each, str) else dict(each)
            fields = shared | own | {name: shared[name] for name in shared if own.get(name) is None}
            for name in ("header", "expectStatus"):
                if isinstance(fields[name], str | int):
                    fields[name] = [fields[name]]
            request = msgspec.convert(fields, UrlRequest, strict=False)
            if own.get("header"):  # An empty list asks for none of the common headers.
                request.header = [*self.header, *request.header]
            if request not in found:
                found.append(request)
        return found

    def _check_requests(self) -> None:
        per_second(self.rate)
        requests = self.requests()
        for each in requests:
            each.check()
            each.body(self.cwd)
        if len({each.source for each in requests}) < len(requests):
            raise ValueError("two requests have the same method and URL; add a query to one")
        if not requests and (self.request or self.header or self.data or self.expect_status):
            raise ValueError("--request, --header, --data and --expect-status need --url")
        if self.in_pod and not (self.check or self.write):
            raise ValueError("--in-pod needs --check or --write")

    def _check_commands(self) -> None:
        if bool(self.write) != bool(self.read):
            raise DrillError("give both --write and --read, or neither")
        if not (self.url or self.check or self.write):
            raise DrillError("say how to use the application: give --url, --check or --write")
        if self.write and NUMBER not in self.write:
            raise DrillError(f"--write must contain {NUMBER}, which stands for the value to store")
        if not all(map(str.strip, self.command)):
            raise DrillError("--command must not be empty")
        try:
            for command in (self.check, self.write, self.read, *self.command):
                refuse_other_clusters(command)
        except CommandError as error:
            raise DrillError(str(error)) from None


class _File(scenario_files.Form):
    namespace: str = ""
    url: str | list[str | dict[str, object]] = ""
    request: str = ""
    header: str | list[str] = ""
    data: str = ""
    expect_status: str | list[int] = ""
    rate: str = ""
    in_pod: str = ""
    require_all: bool = False
    check: str = ""
    write: str = ""
    read: str = ""
    command: str | list[str] = ""
    only: str | list[str] = ""
    ignore: str | list[str] = ""
    client_labels: dict[str, str] | None = None
    allow_disruption: bool = False
    lag: str = ""
    recovery: str = ""
    request_timeout: str = ""
    timeout: str = ""
    budget: str = ""


def load(file: Path | None, options: Mapping[str, object]) -> Scenario:
    """Return the scenario of a file, if any, with some values replaced. Raises DrillError."""
    try:
        values = scenario_files.read(file, _File, ("lag", *_LIMITS)) if file else {}
    except ValueError as error:
        raise DrillError(f"{file}: {error}") from None
    values.update(options)
    return Scenario(**values)
