"""kube-apiserver's recorded answers to the boundary cases. `xzgrep` finds a case in the file."""

import functools
import lzma
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import orjson

from podling.kube.objects.meta import Object
from tests.twin.api.changes import REMOVED, Change
from tests.twin.api.responses import Response, comparable, unnamed

FILE = Path(__file__).with_name("recorded") / "answers.jsonl.xz"
GATES = ",".join(
    f"{name}=true"
    for name in (
        "ContainerRestartRules", "ContainerStopSignals", "DRAConsumableCapacity",
        "DRADeviceBindingConditions", "DRADeviceTaints", "DRAExtendedResource",
        "DRAPartitionableDevices", "EnvFiles", "HostnameOverride", "HPAConfigurableTolerance",
        "HPAScaleToZero", "ImageVolume", "MaxUnavailableStatefulSet",
        "MutableCSINodeAllocatableCount", "ResourceHealthStatus", "StrictIPCIDRValidation",
    )
)  # fmt: skip
"""The feature gates of both servers for the specimens that are marked `gated`."""


class Case(NamedTuple):
    """A change of a specimen, with the real server's answer."""

    mode: str
    specimen: str
    path: list[str | int]
    value: Any
    status: int
    blamed: list[str]
    """The fields that a refusal lists as its causes."""
    texts: list[str]
    """The errors or warnings."""
    effects: list[Any]
    """The paths and values in which an accepted object differs from the unchanged specimen's.

    The first case of each mode changes nothing, and has the whole object here.
    """
    cells: list[str]
    """The cells in which the object's row differs from the unchanged specimen's."""

    @property
    def change(self) -> Change:
        return Change(tuple(self.path), self.value)

    @property
    def is_accepted(self) -> bool:
        return self.status < 300

    def answer(self, usual: Object) -> Response:
        """Rebuild the response from the `usual` result, which is that of the unchanged specimen."""
        if not self.is_accepted:
            causes = [{"field": field} for field in self.blamed]
            body = {"message": ", ".join(self.texts), "details": {"causes": causes}}
            return Response(self.status, body, [])
        body = usual
        for path, value in self.effects:
            body = Change(path, value).applied_to(body)
        return Response(self.status, body, [])

    def __str__(self) -> str:
        return f"{self.mode} {self.specimen}, {self.change}"


def gates_of(specimen: Object) -> str:
    return GATES if "gated" in specimen else ""


def lasting(answer: Response, sent: Object) -> Response:
    """Return an answer without what differs from one run to the next."""
    if answer.status >= 300:
        return answer
    return answer._replace(body=comparable(unnamed(answer.body, sent), ["managedFields"]))


class Recording(NamedTuple):
    version: str
    specimens: dict[str, Object]
    cases: dict[str, list[Case]]
    """By specimen."""


def save(recorded: Recording) -> None:
    heading = {"version": recorded.version, "specimens": recorded.specimens}
    rows = [heading, *(tuple(case) for cases in recorded.cases.values() for case in cases)]
    text = b"".join(orjson.dumps(row) + b"\n" for row in rows)
    FILE.write_bytes(lzma.compress(text, preset=7 | lzma.PRESET_EXTREME))


@functools.cache
def load() -> Recording:
    heading, *rows = map(orjson.loads, lzma.decompress(FILE.read_bytes()).splitlines())
    cases: dict[str, list[Case]] = {specimen: [] for specimen in heading["specimens"]}
    for case in map(Case._make, rows):
        cases[case.specimen].append(case)
    return Recording(heading["version"], heading["specimens"], cases)


def effects(old: Any, new: Any, path: list[str | int]) -> Iterator[list[Any]]:
    """Yield the paths and values that turn `old` into `new`."""
    if old == new:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old | new:
            yield from effects(old.get(key, REMOVED), new.get(key, REMOVED), [*path, key])
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, item in enumerate(new):
            yield from effects(old[index], item, [*path, index])
    else:
        yield [path, new]
