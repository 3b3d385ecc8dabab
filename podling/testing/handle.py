"""What tests can do with every kind of cluster."""

import os
import subprocess
from abc import ABC, abstractmethod
from pathlib import Path

from podling.cluster import kubectl_program
from podling.cluster.admin_client import AdminClient

KUBECTL_SECONDS = 90.0


class KubectlError(Exception):
    """kubectl failed. The message contains its arguments, exit code and output."""


class ClusterHandle(ABC):
    """A running cluster, either of real processes or in memory."""

    @property
    @abstractmethod
    def kubeconfig(self) -> Path:
        """The path of the administrator's kubeconfig, which works with any client."""

    @property
    @abstractmethod
    def api(self) -> AdminClient:
        """A blocking client of the API, authenticated as administrator."""

    @property
    @abstractmethod
    def directory(self) -> Path:
        """A private directory for files that are removed together with the cluster."""

    def kubectl(self, *arguments: str, stdin: str | None = None) -> str:
        """Run the real kubectl and return its standard output. Raises KubectlError."""
        done = subprocess.run(
            self.kubectl_command(*arguments),
            env=self.kubectl_environment(),
            input=stdin,
            capture_output=True,
            text=True,
            timeout=KUBECTL_SECONDS,
            check=False,
        )
        if done.returncode:
            raise KubectlError(
                f"kubectl {' '.join(arguments)} ended with {done.returncode}:\n"
                f"{done.stdout}{done.stderr}"
            )
        return done.stdout

    def kubectl_command(self, *arguments: str) -> list[str]:
        program = kubectl_program.find()
        if program is None:
            raise KubectlError(kubectl_program.MISSING)
        return [program, *arguments]

    def kubectl_environment(self) -> dict[str, str]:
        # kubectl keeps discovery on disk for hours; each cluster gets a cache of its own.
        cache = self.directory / "kubectl-cache"
        return os.environ | {"KUBECONFIG": str(self.kubeconfig), "KUBECACHEDIR": str(cache)}
