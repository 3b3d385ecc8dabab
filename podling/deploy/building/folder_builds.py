"""Runs a directory's build steps in a copy of its packed files, and caches what they write."""

import hashlib
import os
import re
import subprocess
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from podling.cluster.platforms import Platform
from podling.deploy.building import copies
from podling.deploy.building.steps import Step
from podling.deploy.dependencies.cache import Cache
from podling.deploy.packing import foreign_environments
from podling.deploy.packing.built_files import BuiltFiles
from podling.deploy.packing.packed_files import Entry

FORMAT: Final = 1
_OF_THE_MACHINE: Final = re.compile(
    r"HOME|USER|LANG|LC_\w+|TMPDIR|XDG_\w+_HOME|(?i:(https?|all|no)_proxy)"
    r"|SSL_CERT_(FILE|DIR)|(REQUESTS|CURL)_CA_BUNDLE|NODE_EXTRA_CA_CERTS"
    r"|(JAVA|MAVEN|GRADLE_USER|CARGO|RUSTUP|VOLTA)_HOME|GO(ROOT|PATH|PROXY|PRIVATE|(MOD)?CACHE)"
)
"""Matches the variables that say where this machine's tools are, and how they reach a registry."""
_NO_UPDATE_CHECK: Final = {"npm_config_update_notifier": "false"}
_ANOTHER_WAY: Final = (
    ". To build in another way, or not at all, name a step such as `build: true` in the Procfile, "
    "or under the service's `x-podling`"
)
_LIBRARIES: Final = ".so", ".node"


class Tools(NamedTuple):
    """The dependencies with which a directory is built."""

    identity: object
    """What changes whenever they do, although the packed files are the same."""
    prepare: Callable[[Path], Sequence[Path]]
    """Makes them usable in a copy of the directory, and returns the directories for its PATH."""
    packed_modules: Collection[str]
    """The relative path of each `node_modules` that the pods get."""


class FolderBuild:
    """Builds a directory from the packed `entries`. Methods raise ValueError and OSError."""

    def __init__(
        self,
        directory: Path,
        entries: Sequence[Entry],
        tools: Tools,
        platform: Platform,
        say: Callable[[str], None],
    ) -> None:
        self._directory = directory
        self._entries = entries
        self._tools = tools
        self._platform = platform
        self._say = say

    def result(
        self, steps: Sequence[Step], moves: Sequence[tuple[str, str]], cache: Cache
    ) -> BuiltFiles:
        """Return what the steps write, followed by the `moves` of a Dockerfile."""
        files, platform = copies.digest(self._entries, self._directory), self._platform
        commands = [(it.command, it.folder, sorted(it.variables.items())) for it in steps]
        target = platform.name, platform.libc, platform.node_abi
        facts = ascii((FORMAT, files, commands, moves, self._tools.identity, target))
        is_new = False

        def make(entry: Path, scratch: Path) -> None:
            nonlocal is_new
            is_new, copy = True, copies.Copy(self._entries, scratch / "app")
            if copies.digest(self._entries, copy.path) != files:
                raise ValueError("its files changed while they were copied; deploy again")
            path = [*map(str, self._tools.prepare(copy.path)), os.environ.get("PATH", os.defpath)]
            copy.begin(self._tools.packed_modules)
            for step in steps:
                self._run(step, copy.path, ":".join(path))
            for source, place in moves:
                copy.move(source, place)
            copy.store_changes(built := BuiltFiles(entry))
            self._check_programs(built)

        home = cache.entry(hashlib.sha256(facts.encode()).hexdigest()[:32], make)
        if not is_new:
            self._say(f"reusing the output of: {', '.join(each.name for each in steps)}")
        return BuiltFiles(home)

    def _run(self, step: Step, copy: Path, path: str) -> None:
        self._say(f"building with: {step.name}")
        kept = {name: it for name, it in os.environ.items() if _OF_THE_MACHINE.fullmatch(name)}
        with subprocess.Popen(
            step.command,
            cwd=copy / step.folder,
            env={**_NO_UPDATE_CHECK, **step.variables, **kept, "PATH": path},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        ) as process:
            for line in process.stdout or ():
                self._say(f"  | {line.rstrip().replace(f'{copy}/', '')}")
        if process.returncode:
            raise ValueError(
                f"`{step.name}` failed with status {process.returncode}, so nothing is deployed; "
                "its output above says why. A build gets only the packed files and the project's "
                f"variables, not those of your shell{'' if step.is_own else _ANOTHER_WAY}"
            )

    def _check_programs(self, built: BuiltFiles) -> None:
        for entry in built.entries:
            is_program = entry.status and entry.status.st_mode & 0o100
            # A package may bring programs for all systems, and choose one when it runs.
            if "/node_modules/" in entry.name or not (
                is_program or entry.name.endswith(_LIBRARIES)
            ):
                continue
            if other := foreign_environments.of_program(Path(entry.source), self._platform):
                raise ValueError(
                    f"the build has made {copies.relative(entry)} for {other}, but the cluster has "
                    f"{self._platform.name} with {self._platform.libc or 'musl'}. Compile for that "
                    "in the build step, deploy from a machine like the cluster's, or use --build"
                )
