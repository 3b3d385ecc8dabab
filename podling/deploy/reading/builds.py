"""Reads a service's `build`, either as a directory to pack or as an image to build.

Packed code gets the command, variables and paths that its Dockerfile describes, but no `RUN` is
executed. Only the project's own build scripts that a `RUN` names become build steps.
"""

import contextlib
import os
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from podling.deploy.model import APP, BuildSteps, ImageBuild, PackedMount, Service, is_within
from podling.deploy.packing import packing
from podling.deploy.reading import compose_values as values
from podling.deploy.reading import dockerfile, dockerfile_steps
from podling.deploy.reading.compose_files import ComposeFiles
from podling.deploy.reading.copy_targets import OF_THE_SYSTEM, CopyTargets, joined

USER_ID: Final = "1000"
"""The ID given to a named user or group that a `RUN` in the Dockerfile would have created."""
MOUNTS_MAX: Final = 100
_KNOWN_IDS: Final = {"www-data": "33", "nobody": "65534", "nogroup": "65534"}
_INTERPRETERS: Final = re.compile(
    r"(.*/)?(python|pypy|uv|node|bun|deno|ruby|php|perl|golang|rust|elixir|.*jdk.*|.*temurin|maven"
    r"|gradle|sdk|aspnet|debian|ubuntu|alpine|busybox|fedora|.*linux|scratch)([-:@].*)?"
)
"""Matches base images that provide only a language or a Linux distribution, such as `python`.

They are not pulled, because packed code uses the node's own interpreter and system files.
"""
_SERVERS: Final = re.compile(
    r"(.*/)?(nginx|httpd|caddy|haproxy|traefik|postgres|mysql|mariadb|mongo|redis)([-:@].*)?"
)
"""Base images of servers such as nginx, which must be pulled: the node's files cannot replace them.
"""
_OF_THE_ENVIRONMENT: Final = frozenset(
    {"PATH", "HOME", "VIRTUAL_ENV", "PYTHONHOME", "UV_PROJECT_ENVIRONMENT"}
    | {"GEM_HOME", "BUNDLE_PATH", "LD_PRELOAD", "LD_LIBRARY_PATH"}
)
"""The `ENV` variables of a Dockerfile that point to what its `RUN` steps would have installed.

They are dropped when the code is packed instead of built.
"""
_INSTALLED: Final = re.compile(r"/(.*(env|/\.local)/bin|usr/local/s?bin|(usr/)?sbin)/(?=[^/]+$)")
_INITS: Final = frozenset({"tini", "tini-static", "dumb-init"})
_OF_THE_BASE: Final = "docker-entrypoint.sh"
"""The entrypoint of the image `node`, which only runs its arguments."""
_PROGRAM_FILE: Final = re.compile(r"[-\w./]+\.(py|[cm]?js|ts|rb|php|sh|jar|dll)")
_NOTHING_IS_BUILT: Final = (
    "Packing does not execute a Dockerfile's `RUN`, so name the step that makes it, with "
    "`x-podling: {build: COMMAND}`, or use an `image`"
)
_FOR_THE_BUILDER: Final = "context", "dockerfile", "dockerfile_inline", "args", "target", "network"
_SWITCHES: Final = "no_cache", "pull"
_WITHOUT_EFFECT: Final = "labels", "tags", "cache_from", "cache_to", "platforms"


class Build:
    """Applies a Compose service's `build` section and its Dockerfile to the `Service`.

    The constructor and the methods raise ValueError.
    """

    def __init__(
        self,
        file: ComposeFiles,
        service: Service,
        value: Any,
        step: Sequence[str],
        *,
        with_builder: bool,
    ) -> None:
        """`step` is the command of the service's own build step, if it has one."""
        given = {"context": value} if isinstance(value, str) else values.mapping(value)
        self._files = file.files
        self._service = service
        self._notes = file.notes
        self._name = values.text(given.get("context", "."))
        self.context = file.files.path(self._name)
        if self.context == file.files.root:
            self._name = "the folder"
        if not os.path.isdir(self.context):
            raise ValueError(f"{self._name} is not a directory")
        path = self.context / values.text(given.get("dockerfile", "Dockerfile"))
        service.recipe.is_own_code = True
        is_named = bool(given.keys() & {"dockerfile", "dockerfile_inline"})
        self.stage, self._is_buildable = dockerfile.Stage(), False
        self._steps = BuildSteps(str(self.context), step, _arguments(file, given))
        self._outputs: list[dockerfile_steps.Output] = []
        if is_named or os.path.lexists(path):
            self._read(file, given, path, with_builder=with_builder)
        service.base = self.stage.base
        if service.built:
            return
        with self.naming_the_builder():
            self._copy_targets = CopyTargets(self.context, self.stage)
        ignored = (f"{path}.dockerignore", f"{self.context}/.dockerignore")
        service.ignore_file = next(filter(os.path.lexists, ignored), "")
        if self._is_buildable:
            self._find_steps()

    def _find_steps(self) -> None:
        stage, targets = self.stage, self._copy_targets
        scripts = [
            each._replace(variables=_for_packed_code(each.variables))
            for each in dockerfile_steps.scripts(stage, targets)
        ]
        self._steps = self._steps._replace(
            scripts=scripts,
            extras=dockerfile_steps.extras(stage),
            collects_static=dockerfile_steps.mentions(stage, "collectstatic"),
            ignores_scripts=bool(scripts) and dockerfile_steps.mentions(stage, "--ignore-scripts"),
        )
        self._outputs += dockerfile_steps.outputs(
            stage,
            targets,
            lambda source: bool(self._packed([source])),
            of_any_stage=bool(self._steps.command),
        )

    @property
    def _has_steps(self) -> bool:
        return bool(self._steps.command or self._steps.scripts)

    def _expect(self, output: str) -> None:
        self._steps = self._steps._replace(outputs=[*self._steps.outputs, output])

    @contextlib.contextmanager
    def naming_the_builder(self) -> Iterator[None]:
        """Add a hint about `--build` to any error that says why a Dockerfile cannot be packed."""
        try:
            yield
        except ValueError as error:
            if not self._is_buildable:
                raise
            raise ValueError(
                f"{error}. With --build, Docker, Podman or buildah builds it"
            ) from None

    def _read(
        self, file: ComposeFiles, given: dict[str, Any], path: Path, *, with_builder: bool
    ) -> None:
        arguments = self._steps.arguments
        text = given.get("dockerfile_inline") or self._files.text(str(path))
        text, target = values.text(text), values.text(given.get("target", ""))
        self._is_buildable = True
        with self.naming_the_builder():
            try:
                self.stage = dockerfile.read(text, arguments, target)
            except ValueError as error:
                if not with_builder:  # Otherwise the builder reports the mistake.
                    raise ValueError(f"{path.name}: {error}") from None
        if with_builder:
            whole = (
                it for it in self.stage.copies if not it.origin and {".", "./"} & {*it.sources}
            )
            self._service.built = ImageBuild(
                str(self.context),
                str(path),
                str(text) if given.get("dockerfile_inline") else "",
                _options(given, arguments),
                tuple(each.target.rstrip("/") for each in whole),
            )

    def prepare(self, entrypoint: Sequence[str] | None, command: Sequence[str] | None) -> None:
        """Give the service its Dockerfile's command, user and variables, and choose its image or
        code.

        `entrypoint` and `command` are from the compose file, and override the Dockerfile's.
        """
        service, stage = self._service, self.stage
        if command is None and entrypoint is None:
            command = stage.command
        service.entrypoint = list((stage.entrypoint if entrypoint is None else entrypoint) or ())
        service.command = list(command or ())
        service.working_dir, service.user = stage.workdir, values.user(stage.user)
        has_command = bool(service.entrypoint or service.command)
        is_image = bool(stage.base) and not (has_command and _INTERPRETERS.fullmatch(stage.base))
        if _SERVERS.fullmatch(stage.base):
            self._require_server()
            is_image = True
        elif stage.builds:
            is_image = False
        if is_image:  # A build would only add files to the base image.
            service.image = stage.base
            service.recipe.defaults = {it: each for it, each in stage.env.items() if it != "PATH"}
            return
        if not has_command:
            raise ValueError(
                f"it has no command, and {stage.base} would have to be built; use an `image`"
                if stage.base
                else f"{self._name} has no Dockerfile; add one, or a `command`"
            )
        service.image, service.build = "", str(self.context)
        service.code_at = self._copy_targets.code_at(stage.workdir)
        service.recipe.defaults = _for_packed_code(stage.env)
        if self._has_steps or (stage.builds and self._steps.collects_static):
            self._notes.append(
                f"no `RUN` is run without --build: {self._name} gets only its dependencies and "
                "its build steps"
            )
        elif stage.builds:
            self._notes.append(f"no `RUN` is run without --build: {self._name} is packed as it is")

    def _require_server(self) -> None:
        if self.stage.runs:
            raise ValueError(
                f"{self.stage.base} would have to be built, because the Dockerfile has a `RUN`; "
                "use an `image`, and mount your files into it"
            )
        for path, source in self._copy_targets.made(self.stage).items():
            if any(each.pattern == path for each in self._outputs):
                continue
            if source is None:
                raise ValueError(
                    f"it copies {path}, which is not in {self._name}. {_NOTHING_IS_BUILT}"
                )
            self._require_packed(source)

    def _packed(self, parts: Sequence[str]) -> set[str]:
        top, include = str(self._files.root), self._files.include
        own = [each for each in include if each.is_relative_to(self.context)]
        return packing.would_pack(self.context, parts, self._service.ignore_file, top, own)

    def _require_packed(self, part: str) -> None:
        if not self._packed([part]):
            path = os.path.relpath(self.context / part, self._files.root)
            raise ValueError(
                f"it needs {path}, which an ignore file leaves out; add --include {path}"
            )

    def finish(self) -> None:
        """Add the mounts for the Dockerfile's `COPY`s, and adapt the user and command to packed
        code.

        This must be called after the service's volumes have been read.
        """
        service = self._service
        mounts = {each.target: each for each in (*self._mounts(), *self._place_outputs())}
        if len(mounts) > MOUNTS_MAX:
            raise ValueError(
                f"its Dockerfile copies more than {MOUNTS_MAX} files to other paths than they "
                "have in the folder, which is too many to mount; use an `image`"
            )
        service.packed_mounts += mounts.values()
        if service.build:
            self._adapt_to_packed_code()
        if service.build or self._outputs:
            service.steps = self._steps

    def _adapt_to_packed_code(self) -> None:
        service = self._service
        copied = [each.target for each in self._copy_targets.all if each.source == "."]
        if service.working_dir in ("/", service.code_at, *OF_THE_SYSTEM.intersection(copied)):
            service.working_dir = ""
        if named := [it for it in service.user.split(":") if it and not it.isdecimal()]:
            ids = [
                _KNOWN_IDS.get(it, USER_ID) if it in named else it for it in service.user.split(":")
            ]
            service.user = f"{ids[0]}:{ids[-1]}"
        if (named or self.stage.user) and service.user.partition(":")[0] not in ("", "0"):
            # A build would have given that user its directories.
            owner = {
                "fsGroup": int(service.user.rpartition(":")[2]),
                "fsGroupChangePolicy": "OnRootMismatch",
            }
            service.pod["securityContext"] = service.pod.get("securityContext", {}) | owner
        service.entrypoint, service.command = (
            (),
            self._runnable([*service.entrypoint, *service.command]),
        )

    def _place_outputs(self) -> Iterator[PackedMount]:
        """Put the build's outputs where the Dockerfile copies them: those within the code by moves,
        and the others by the mounts that are yielded.
        """
        service, moves = self._service, []
        for _, source, target in self._outputs:
            if service.build and is_within(target, service.code_at):
                moves.append((source, os.path.relpath(target, service.code_at)))
            elif target not in OF_THE_SYSTEM and target not in service.targets:
                self._expect(source)
                yield PackedMount(target, str(self.context), source)
        self._steps = self._steps._replace(moves=[it for it in moves if it[0] != it[1]])

    def _mounts(self) -> Iterator[PackedMount]:
        """Yield a mount for each file or folder that the Dockerfile's `COPY` puts at another path
        than it has in the packed image, unless a volume covers that path.
        """
        service = self._service
        root = service.code_at if service.build else None
        hidden = [*service.targets, "/tmp", *([root] if root and service.is_code_read_only else [])]
        moved = []
        for source, target in self._copy_targets.all:
            if root and (
                target == joined(root, source) or (source == "." and target in OF_THE_SYSTEM)
            ):
                continue
            is_shared = not root or target in (root, APP, *OF_THE_SYSTEM)
            if is_shared and os.path.isdir(folder := self.context / source):
                moved += [
                    (joined(source, it), joined(target, it)) for it in sorted(os.listdir(folder))
                ]
            else:
                moved.append((source, target))
        moved = [each for each in moved if not any(is_within(each[1], it) for it in hidden)]
        packed = self._packed([each for each, _ in moved])
        yield from (
            PackedMount(target, str(self.context), it) for it, target in moved if it in packed
        )

    def _runnable(self, words: list[str]) -> list[str]:
        """Adapt a command to packed code: drop an init such as tini, and the directories of
        programs that only the built image would have.
        """
        if len(words) > 1 and words[0] == _OF_THE_BASE and not self._on_path(words[0]):
            words = words[1:]
        if os.path.basename(words[0]) in _INITS:
            rest = words[1:]
            words = (
                rest[next((at for at, it in enumerate(rest) if not it.startswith("-")), 0) :]
                or words
            )
        program, *arguments = words
        program = self._on_path(program) or program
        if "/" in program and not self._file_at(program):
            program = _INSTALLED.sub("", program, count=1)
        needed = [program] if "/" in program else []
        for word in [*needed, *filter(_PROGRAM_FILE.fullmatch, arguments[:2])]:
            self._require(word)
        return [*self._interpreter(program), program, *arguments]

    def _on_path(self, program: str) -> str:
        """Return the path in the image's PATH to which the Dockerfile copies a program, or ""."""
        folders = [
            each for each in self.stage.env.get("PATH", "").split(":") if each.startswith("/")
        ]
        folders += ["/usr/local/bin", "/usr/bin", "/bin"]
        on_path = (joined(each, program) for each in folders if "/" not in program)
        return next(filter(self._file_at, on_path), "")

    def _require(self, word: str) -> None:
        service = self._service
        path = joined(service.working_dir or service.code_at, word)
        is_installed = (
            re.search(r"/(node_modules|\.venv)/", path)
            or is_within(path, "/bin")
            or is_within(path, "/usr/bin")
        )
        is_mounted = any(is_within(path, each) for each in service.targets)
        if is_installed or is_mounted or not self.stage.base:
            return
        file = self._file_at(word)
        if self._has_steps and is_within(path, service.code_at):
            if not (file and self._packed([os.path.relpath(file, self.context)])):
                self._expect(os.path.relpath(path, service.code_at))
            return
        if file is None:
            raise ValueError(f"it runs {word}, which is not in {self._name}. {_NOTHING_IS_BUILT}")
        self._require_packed(os.path.relpath(file, self.context))

    def _file_at(self, word: str) -> Path | None:
        service = self._service
        path = joined(service.working_dir or service.code_at, word)
        for root in (service.code_at, APP):
            if is_within(path, root) and os.path.lexists(
                own := self.context / os.path.relpath(path, root)
            ):
                return own
        source = self._copy_targets.source_of(path)
        return None if source is None else self.context / source

    def _interpreter(self, program: str) -> list[str]:
        """Return the interpreter for a script that is not executable, or an empty list.

        A Dockerfile often makes its script executable with `RUN chmod`, which packing does not run.
        """
        path = self._file_at(program) if "/" in program else None
        if path is None or os.access(path, os.X_OK):
            return []
        first = self._files.text(str(path)).partition("\n")[0]
        return shlex.split(first[2:]) if first.startswith("#!") else ["sh"]


def _arguments(file: ComposeFiles, given: dict[str, Any]) -> dict[str, str]:
    return {
        name: file.known[name] if each is None else values.text(each)
        for name, each in values.assignments(given.get("args")).items()
        if each is not None or name in file.known
    }


def _for_packed_code(variables: Mapping[str, str]) -> dict[str, str]:
    return {name: each for name, each in variables.items() if name not in _OF_THE_ENVIRONMENT}


def _options(given: dict[str, Any], arguments: Mapping[str, str]) -> tuple[str, ...]:
    values.mapping(given, (*_FOR_THE_BUILDER, *_SWITCHES, *_WITHOUT_EFFECT))
    return (
        *(f"--build-arg={name}={value}" for name, value in sorted(arguments.items())),
        *(f"--{key}={values.text(given[key])}" for key in ("target", "network") if given.get(key)),
        *(f"--{key.replace('_', '-')}" for key in _SWITCHES if values.flag(given.get(key, "no"))),
    )
