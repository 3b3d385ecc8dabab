"""Reads what a Dockerfile says about running its image. It builds nothing. Pure."""

import copy
import json
import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from podling.deploy import variables

STAGES_MAX: Final = 100
_HEREDOC: Final = re.compile(r"""(?<!<)<<-?\s*["']?([A-Za-z_]\w*)""")
_WORD: Final = re.compile(r"""(?:\\.|'[^']*'|"(?:\\.|[^"\\])*"|\$\{[^}]*\}|\S)+""")
_PART: Final = re.compile(r"""\\(.)|'([^']*)'|"((?:\\.|[^"\\])*)"|((?:\$\{[^}]*\}|[^\\'"])+)""")


class Copy(NamedTuple):
    sources: list[str]
    target: str
    """The absolute path to copy to. It ends with a slash if it must be a directory."""
    origin: Stage | None = None
    """The stage that `COPY --from` names, or None if the files come from the build context."""


class Run(NamedTuple):
    text: str
    workdir: str
    variables: Mapping[str, str]
    """The values that `ARG` and `ENV` have given so far."""


@dataclass(slots=True)
class Stage:
    base: str = ""
    """The image in the stage's `FROM`. If that names another stage, it is the base of that one."""
    env: dict[str, str] = field(default_factory=dict)
    workdir: str = ""
    user: str = ""
    stop_signal: str = ""
    entrypoint: list[str] | None = None
    command: list[str] | None = None
    exposed: list[int] = field(default_factory=list)
    volumes: list[str] = field(default_factory=list)
    copies: list[Copy] = field(default_factory=list)
    runs: list[Run] = field(default_factory=list)
    shell: list[str] = field(default_factory=lambda: ["sh", "-c"])

    @property
    def builds(self) -> bool:
        return bool(self.runs) or any(each.origin is not None for each in self.copies)


def read(text: str, arguments: Mapping[str, str], target: str = "") -> Stage:
    """Parse a Dockerfile, and return its stage `target`, or else its last stage.
    Raises ValueError.
    """
    stages: dict[str, Stage] = {}
    first = reader = _StageReader(Stage(), arguments, {}, stages)
    for count, (instruction, rest) in enumerate(_instructions(text)):
        if instruction != "FROM":
            reader.read(instruction, rest)
            continue
        words = [each for each in first.words(rest) if not each.startswith("--")] or [""]
        inherited = stages.get(words[0].lower())
        stage = Stage(words[0]) if inherited is None else _child(inherited)
        reader = _StageReader(stage, arguments, first.known, dict(stages))
        stages[str(len({*map(id, stages.values())}))] = stage
        stages[words[-1].lower() if len(words) > 2 else f" {count}"] = stage
        if len(stages) > 2 * STAGES_MAX:
            raise ValueError(f"the Dockerfile has more than {STAGES_MAX} stages")
    if not stages or (target and target.lower() not in stages):
        missing = f"stage {target}" if stages else "FROM"
        raise ValueError(f"the Dockerfile has no {missing}")
    return stages[target.lower()] if target else reader.stage


def _child(parent: Stage) -> Stage:
    stage = copy.copy(parent)
    stage.env, stage.copies = dict(parent.env), [*parent.copies]
    stage.exposed, stage.volumes = [*parent.exposed], [*parent.volumes]
    stage.runs = [*parent.runs]
    return stage


def _instructions(text: str) -> Iterator[tuple[str, str]]:
    lines, whole = iter(text.splitlines()), ""
    for line in lines:
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        if line.rstrip().endswith("\\"):
            whole += line.rstrip()[:-1]
            continue
        instruction, rest = [*(whole + line).split(None, 1), ""][:2]
        instruction, whole = instruction.upper(), ""
        if instruction in ("RUN", "COPY", "ADD"):
            for end in _HEREDOC.findall(rest):
                for skipped in lines:
                    if skipped.strip() == end:
                        break
        yield instruction, rest.strip()


class _StageReader:
    def __init__(
        self,
        stage: Stage,
        arguments: Mapping[str, str],
        defaults: Mapping[str, str],
        earlier: Mapping[str, Stage],
    ) -> None:
        """`arguments` are the build arguments, `defaults` the values of the `ARG`s before the first
        `FROM`, and `earlier` the previous stages by name.
        """
        self.stage = stage
        self._given = arguments
        self._defaults = defaults
        self._earlier = earlier
        self._arguments: dict[str, str] = {}
        self._has_command = False

    @property
    def known(self) -> dict[str, str]:
        return self._arguments | self.stage.env

    def words(self, text: str) -> list[str]:
        return [self._expanded(each) for each in _WORD.findall(text)]

    def read(self, instruction: str, rest: str) -> None:
        stage = self.stage
        match instruction:
            case "ARG" | "ENV":
                self._assign(rest, is_argument=instruction == "ARG")
            case "WORKDIR":
                stage.workdir = self._absolute(self._expanded(rest))
            case "USER":
                stage.user = self._expanded(rest)
            case "STOPSIGNAL":
                stage.stop_signal = self._expanded(rest)
            case "EXPOSE":
                stage.exposed += [
                    int(it) for it in re.findall(r"\b\d{1,5}\b", self._expanded(rest))
                ]
            case "VOLUME":
                stage.volumes += map(self._absolute, self._paths(rest))
            case "COPY" | "ADD":
                self._copy(rest)
            case "RUN":
                text = " ".join(_listed(rest) or [rest])
                stage.runs.append(Run(text, stage.workdir or "/", self.known))
            case _:
                self._read_command(instruction, rest)

    def _read_command(self, instruction: str, rest: str) -> None:
        stage = self.stage
        listed = _listed(rest)
        words = [*stage.shell, rest] if listed is None else listed
        if instruction == "CMD":
            stage.command, self._has_command = words, True
        elif instruction == "ENTRYPOINT":
            stage.entrypoint = words
            if not self._has_command:  # A new ENTRYPOINT resets an inherited CMD.
                stage.command = None
        elif instruction == "SHELL":
            stage.shell = listed or stage.shell

    def _assign(self, rest: str, *, is_argument: bool) -> None:
        name, value = [*rest.split(None, 1), "", ""][:2]
        if not is_argument and "=" not in name:
            self.stage.env[name] = self._expanded(value)
            return
        for name, equals, value in [each.partition("=") for each in self.words(rest)]:
            if not is_argument:
                self.stage.env[name] = value
            elif name in self._given or equals or name in self._defaults:
                self._arguments[name] = self._given.get(
                    name, value if equals else self._defaults.get(name, "")
                )

    def _copy(self, rest: str) -> None:
        paths = re.sub(r"^(--\S+\s+)*", "", rest)
        options = dict(re.findall(r"--(\w+)=(\S+)", rest.removesuffix(paths)))
        *sources, target = self._paths(paths) or [""]
        is_folder = target.endswith(("/", "/.")) or target == "." or len(sources) > 1
        origin = None
        if "from" in options:
            origin = self._earlier.get(self._expanded(options["from"]).lower(), Stage())
        elif any(each.startswith("<<") or "://" in each for each in sources):
            origin = Stage()
        target = self._absolute(target).rstrip("/")
        self.stage.copies.append(Copy(sources, f"{target}/" if is_folder else target, origin))

    def _paths(self, rest: str) -> list[str]:
        listed = _listed(rest)
        return self.words(rest) if listed is None else [*map(self._replaced, listed)]

    def _absolute(self, path: str) -> str:
        return posixpath.normpath(posixpath.join(self.stage.workdir or "/", path))

    def _expanded(self, text: str) -> str:
        def part(found: re.Match[str]) -> str:
            if found[3] is not None:
                return self._replaced(
                    re.sub(r'\\(["\\$])', lambda it: it[1].replace("$", "$$"), found[3])
                )
            return self._replaced(found[4]) if found[4] else found[1] or found[2]

        return _PART.sub(part, text)

    def _replaced(self, text: str) -> str:
        try:
            return variables.interpolate(text, self.known, lambda *_: "")
        except ValueError:  # Forms such as `${A%.*}` are not supported, and stay as they are.
            return text


def _listed(text: str) -> list[str] | None:
    """Parse the JSON form of an instruction's arguments, or return None if they are
    in shell form.
    """
    try:
        words = json.loads(text)
    except ValueError, RecursionError:
        return None
    return words if isinstance(words, list) and all(isinstance(it, str) for it in words) else None
