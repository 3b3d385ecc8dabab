"""Decides which commands build a directory: the user's own, or else those that Heroku would run.

For a service with a Dockerfile, only those are run that a `RUN` names.
"""

import json
import re
import shlex
from collections.abc import Callable, Iterator, Mapping, Set
from pathlib import Path
from typing import Final, NamedTuple

from podling.deploy.building import collect_static, prebuilt, public_variables
from podling.deploy.dependencies.usage import Usage
from podling.deploy.model import PRISMA, BuildSteps, Project, Script, Service

POSTINSTALL: Final = "postinstall"
"""It is a build step, since it may write outside `node_modules` or use development dependencies."""
_FOR_DEPENDENCIES: Final = re.compile(r"(\s*(npx )?(patch-package|husky)[^&]*&*)+")
"""Matches a `postinstall` that writes only to `node_modules`, so an edit need not repeat it."""


class Step(NamedTuple):
    name: str
    """The command, as the user reads it."""
    command: tuple[str, ...]
    variables: Mapping[str, str]
    folder: str = "."
    script: str = ""
    """The script of `package.json` that the command runs, if any."""
    is_own: bool = False
    """Whether the user has named it, so that it may need any of the dependencies."""


class Planner:
    """Plans the build of one directory, whose packed files have the relative paths `files()`.

    Methods raise ValueError and OSError.
    """

    def __init__(
        self,
        directory: Path,
        project: Project,
        files: Callable[[], Set[str]],
        say: Callable[[str], None],
    ) -> None:
        self._directory = directory
        self._project = project
        self._files = files
        self._say = say
        asked = ((it, it.steps or BuildSteps(it.build)) for it in project.services)
        self._asked = [(it, steps) for it, steps in asked if steps.directory == str(directory)]
        self._asked.sort(key=lambda each: each[0].is_job)
        self._servers = [it for it, _ in self._asked if not it.is_job]
        self.outputs = sorted({path for _, steps in self._asked for path in steps.outputs})
        """The paths that a Dockerfile uses, and that only a build can make."""
        self.ignores_scripts = any(steps.ignores_scripts for _, steps in self._asked)
        self.moves = sorted({move for _, steps in self._asked for move in steps.moves})

    def own(self) -> list[Step]:
        """Return the steps that the project names itself. They replace all others."""
        found: dict[str, Step] = {}
        for service, steps in self._asked:
            if steps.command:
                variables = {**self._project.settings.values(service.name), **steps.arguments}
                step = Step(steps.command[-1], tuple(steps.command), variables, is_own=True)
                found.setdefault(step.name, step)
        return [*found.values()]

    def scripts(self, tool_of: Callable[[str], str], *, installs: bool) -> list[Step]:
        """Return the steps that run scripts of a `package.json`, with the tool of its folder.

        `installs` says whether the deploy installs the directory's `node_modules`.
        """
        wanted = [
            each
            for each in self._named()
            if each.name in (PRISMA, *self._scripts(each.folder))
            and (each.name != POSTINSTALL or (installs and not self.ignores_scripts))
        ]
        is_alone = [it.name for it in wanted] == [POSTINSTALL]
        if is_alone and _FOR_DEPENDENCIES.fullmatch(self._scripts(".")[POSTINSTALL]):
            return []
        if wanted and not self.outputs and (output := self._prebuilt()):
            self._explain_omission(f"the script {wanted[-1].name}", output)
            return []
        return [self._step(each, tool_of(each.folder)) for each in wanted]

    def _named(self) -> list[Script]:
        """Return the scripts that the services would run if they exist."""
        found: dict[tuple[str, str], Script] = {}
        for service, steps in self._asked:
            if service.is_code_read_only and not steps.outputs:
                continue  # Compose would hide the build's output behind the mounted folder.
            if steps.scripts is None:
                for each in self._usual(service):
                    found.setdefault((each.folder, each.name), each)
            if first := next((it for it in steps.scripts or () if it.folder == "."), None):
                found.setdefault((".", POSTINSTALL), first._replace(name=POSTINSTALL))
            for each in steps.scripts or ():
                if found.setdefault((each.folder, each.name), each) != each:
                    raise ValueError(
                        f"its services run the script {each.name} with different build arguments, "
                        "but share one copy of the code; use --build"
                    )
        return [*found.values()]

    def _step(self, script: Script, tool: str) -> Step:
        command = PRISMA.split() if script.name == PRISMA else [tool, "run", script.name]
        name = shlex.join(command) + ("" if script.folder == "." else f" in {script.folder}")
        folder = self._directory / script.folder
        given = self._project.settings.known if folder == Path(self._project.root) else None
        variables = {**public_variables.of(folder, given), **script.variables}
        return Step(name, tuple(command), variables, script.folder, script.name)

    def static_files(self, venv: str) -> list[Step]:
        """Return the step that collects a Django project's static files, if it needs that."""
        if not (venv and any(Path(venv).glob("lib/*/site-packages/django/__init__.py"))):
            return []
        if "collectstatic" in Usage(self._directory, self._servers).words:
            return []
        for service, steps in self._asked:
            variables = self._project.settings.values(service.name)
            is_off = variables.get(collect_static.SWITCH, "") not in ("", "0")
            if steps.collects_static and not (is_off or service.is_code_read_only):
                if not (manage := collect_static.manage_script(self._directory, self._files())):
                    break
                if folder := collect_static.collected(self._files()):
                    self._explain_omission("collectstatic", folder)
                    break
                variables |= collect_static.settings_of([*service.entrypoint, *service.command])
                command = collect_static.command(manage, service.code_at)
                return [Step(f"python {manage} collectstatic", command, variables)]
        return []

    def _usual(self, service: Service) -> Iterator[Script]:
        if not (scripts := self._scripts(".")):
            return
        main = "heroku-postbuild" if "heroku-postbuild" in scripts else "build"
        names = "heroku-prebuild", POSTINSTALL, main
        for name in [POSTINSTALL] if self._builds_at_start(main) else names:
            yield Script(".", name, self._project.settings.values(service.name))

    def _builds_at_start(self, name: str) -> bool:
        """Return whether the services run the script, as in `npm run build && node .`."""
        scripts = self._scripts(".")
        texts, seen = [" ".join([*it.entrypoint, *it.command]) for it in self._servers], set[str]()
        while texts:
            for each in {
                *re.findall(r"\b(?:npm|yarn|pnpm)(?: run)? ([-\w:]+)", texts.pop())
            } - seen:
                seen.add(each)
                texts += [scripts.get(each, ""), scripts.get(f"pre{each}", "")]
        return name in seen

    def _explain_omission(self, step: str, output: str) -> None:
        self._say(
            f"note: {step} is not run, because {output} is packed as it is; let git ignore that, "
            "or name a build step, to build in each deploy"
        )

    def _prebuilt(self) -> str:
        included = [
            it for it in map(Path, self._project.include) if it.is_relative_to(self._directory)
        ]
        return prebuilt.output(
            self._files(), [str(each.relative_to(self._directory)) for each in included]
        )

    def _scripts(self, folder: str) -> dict[str, str]:
        path = self._directory / folder / "package.json"
        if not path.is_file():
            return {}
        try:
            scripts = json.loads(path.read_bytes()).get("scripts") or {}
            return {name: text for name, text in scripts.items() if text and isinstance(text, str)}
        except ValueError, AttributeError:  # If it matters, the installation says what is wrong.
            return {}
