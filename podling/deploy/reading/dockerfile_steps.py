"""Finds the build scripts that a Dockerfile runs, and what it takes from their output."""

import posixpath
import re
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from podling.deploy.model import PRISMA, Script
from podling.deploy.reading.copy_targets import CopyTargets, joined
from podling.deploy.reading.dockerfile import Run, Stage

_SCRIPT: Final = re.compile(
    r"\bcd +(?P<folder>[-\w./]+)"
    r"|(?P<variables>(?:\b\w+=[-\w./:]* +)*)\b(?:npm|yarn|pnpm)(?: +run)? +"
    r"(?P<name>(?:[\w:-]*[:-])?(?:build|compile|bundle|prod|production)(?:[:-][\w:-]*)?)(?![\w:-])"
    rf"|\b{PRISMA}\b(?! +-)"
)
_BY_NAME: Final = re.compile(
    r"\b(?:p?npm +(?:i|install|add)(?=[^&;|]* (?:-g|--global)\b)|yarn +global +add|pip3? +install)"
    r"\b([^&;|]*)"
)
_INSTALLED: Final = re.compile(r"(^|/)(node_modules|\.?venv|\.yarn)(/|$)|\*")


class Output(NamedTuple):
    """A `COPY --from` of something that a build makes at `source` in the build context."""

    pattern: str
    """The path that the `COPY` names."""
    source: str
    target: str


def stages(last: Stage) -> list[Stage]:
    """Return the stages on which `last` depends, in an order in which they can be built."""
    found: dict[int, Stage] = {}

    def add(stage: Stage) -> None:
        for each in stage.copies:
            if each.origin is not None and id(each.origin) not in found:
                add(each.origin)
        found[id(stage)] = stage

    add(last)
    return [*found.values()]


def scripts(last: Stage, targets: CopyTargets) -> list[Script]:
    return [
        each for stage in stages(last) for run in stage.runs for each in _of(run, stage, targets)
    ]


def mentions(last: Stage, word: str) -> bool:
    return any(word in run.text for stage in stages(last) for run in stage.runs)


def extras(last: Stage) -> set[str]:
    lists = (each for run in last.runs for each in _BY_NAME.findall(run.text))
    return {name for each in lists for name in re.findall(r"""\s["']?(\w[-\w.]*)""", each)}


def outputs(
    last: Stage, targets: CopyTargets, is_packed: Callable[[str], bool], *, of_any_stage: bool
) -> Iterator[Output]:
    """Yield what `last` copies from the stages that run scripts, or else from any stage, but is not
    among the packed files.
    """
    for each in last.copies:
        if each.origin is None or not (of_any_stage or scripts(each.origin, targets)):
            continue
        for pattern in each.sources:
            source = targets.place_in(each.origin, joined("/", pattern))
            if source and not (_INSTALLED.search(source) or is_packed(source)):
                is_into = each.target.endswith("/") and re.search(r"[^/]\.\w+$", source)
                name = posixpath.basename(source) if is_into else ""
                yield Output(pattern, source, joined(each.target, name))


def _of(run: Run, stage: Stage, targets: CopyTargets) -> Iterator[Script]:
    workdir = run.workdir
    for found in _SCRIPT.finditer(run.text):
        if found["folder"]:
            workdir = joined(workdir, found["folder"])
        elif manifest := targets.source_in(stage, joined(workdir, "package.json")):
            own = dict(each.split("=", 1) for each in (found["variables"] or "").split())
            yield Script(joined(manifest, ".."), found["name"] or PRISMA, {**run.variables, **own})
