"""The command line, as a user has it."""

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path

from podling.tools.harness.cluster import ClusterNamespace
from tests.waiting import eventually

PODLING = Path(sys.executable).with_name("podling")
UP_PATIENTLY = ("--timeout", "150")
EXAMPLES = Path(__file__).resolve().parents[2] / "examples"
SMALL = ("--replicas", "1", "--nodes", "1")


class Shell:
    """Runs `podling --dir D ...`."""

    def __init__(self, root: Path, program: Path = PODLING) -> None:
        self.root = root
        self._program = program

    def __call__(self, *arguments: str, fails: bool = False) -> str:
        """Its output and its errors."""
        done = self._run(arguments)
        assert bool(done.returncode) == fails, done.stdout + done.stderr
        return done.stdout + done.stderr

    async def beside(self, *arguments: str) -> str:
        """The same, while the test's event loop goes on."""
        return await asyncio.get_running_loop().run_in_executor(None, partial(self, *arguments))

    def _run(self, arguments: Sequence[str]) -> subprocess.CompletedProcess[str]:
        patient = arguments[0] == "up" and "--timeout" not in arguments
        return subprocess.run(
            [self._program, "--dir", self.root, *arguments, *(UP_PATIENTLY if patient else ())],
            capture_output=True,
            text=True,
            timeout=180,
            check=False,
            env=os.environ | {"KUBECACHEDIR": str(self.root.parent / "kubectl-cache")},
        )

    def status(self) -> dict[str, list[dict[str, object]]]:
        seen: dict[str, list[dict[str, object]]] = json.loads(self("status", "-o", "json"))
        return seen

    def processes(self) -> list[int]:
        """Every process that has this cluster's folder in its title, or a pod's marker of it."""
        found = []
        for entry in Path("/proc").iterdir():
            if entry.name.isdigit() and self._belongs(entry):
                found.append(int(entry.name))
        return found

    def wait_until_gone(self) -> None:
        """Wait for the last of its processes to end; they may be a moment behind `down`."""
        eventually(lambda: not self.processes(), 60, lambda: f"{self.processes()} to end")

    def _belongs(self, entry: Path) -> bool:
        try:
            text = (entry / "cmdline").read_bytes() + (entry / "environ").read_bytes()
        except OSError:
            return False
        return str(self.root).encode() in text


def pid(podling: Shell, name: str) -> int:
    """Of a running process of the cluster."""
    return int(json.loads((podling.root / "run" / f"{name}.lock").read_text())["pid"])


def run_pod(podling: Shell, *command: str) -> None:
    podling("kubectl", "run", "p", "--image=busybox", "--command", "--", *command)
    podling("kubectl", "wait", "--for=condition=Ready", "pod/p", "--timeout=60s")


class Kubectl:
    """The real one, in one namespace, with its exit code and both outputs."""

    def __init__(self, namespace: ClusterNamespace) -> None:
        self._command = namespace.cluster.kubectl_command("--namespace", namespace.name)
        self._environment = namespace.cluster.kubectl_environment()

    def __call__(
        self, *words: str, typed: str = "", **environment: str
    ) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [*self._command, *words],
            input=typed,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
            env=self._environment | environment,
        )

    def start(
        self, *words: str, environment: Mapping[str, str] = {}, **values: object
    ) -> subprocess.Popen[str]:
        values.setdefault("stdout", subprocess.PIPE)
        return subprocess.Popen(  # type: ignore[call-overload,no-any-return]
            [*self._command, *words], text=True, env={**self._environment, **environment}, **values
        )
