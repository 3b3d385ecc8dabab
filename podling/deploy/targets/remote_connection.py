"""The `Connection` to a cluster that is chosen with `--kubeconfig` or `--context`."""

import asyncio
import contextlib
import fcntl
import os
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Final

import orjson

from podling.cluster.errors import LauncherError
from podling.cluster.platforms import Platform
from podling.deploy.targets.connection import LocalSite
from podling.deploy.users.rights import READ_ONLY_SUFFIX
from podling.diagnosis.findings import Diagnosis
from podling.kube.client import kubeconfig
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError, Forbidden, NotFound, Unauthorized
from podling.node import user_home
from podling.node.images import descriptors

if TYPE_CHECKING:
    from podling.deploy.packing.packing import Destination

_KUBECTL: Final = re.compile(r"(?<=[:&|] )podling kubectl\b")


class RemoteConnection:
    where = " on the cluster's machines"

    def __init__(self, file: Path | None, context: str, environment: Mapping[str, str]) -> None:
        """Load the kubeconfig `file`, or else look for `context` where kubectl would. Raises
        LauncherError.
        """
        listed = [Path(it) for it in environment.get("KUBECONFIG", "").split(os.pathsep) if it]
        defaults = listed or [Path("~/.kube/config").expanduser()]
        paths = [file] if file else defaults
        path, self.config = _first(paths, context)
        self.credential_files = [os.path.abspath(path)]
        self.description = f"the cluster at {self.config.server}, from {path}"
        self._kubectl = ["kubectl"]
        if path.is_file():  # It may be a pipe, which kubectl could not read again.
            self._kubectl += ["--kubeconfig", str(path)]
        if context:
            self._kubectl += ["--context", context]
        self._is_checked = False

    def command(self, group: str, verb: str, *words: str) -> str:
        return shlex.join(["podling", group, verb, *self._kubectl[1:], *words])

    async def check(self, client: Client) -> None:
        if self._is_checked:
            return
        version = ""
        with contextlib.suppress(NotFound, ValueError, LookupError, TypeError):
            version = str(orjson.loads((await client.raw("GET", "/version")).body)["gitVersion"])
        if "+podling-" not in version:
            raise LauncherError(
                f"{self.description}, is not Podling, and only Podling runs packed code; "
                "nothing was changed"
            )
        self._is_checked = True

    def explain(self, error: ApiError | TransportError, project: str) -> str:
        own = self.config.namespace
        if isinstance(error, TransportError):
            return f"{self.description}, does not respond ({error})"
        if isinstance(error, Unauthorized):
            return (
                f"{self.description}, does not accept its credentials, which may have expired or "
                "been revoked; an administrator makes new ones with: podling kubeconfig"
            )
        if isinstance(error, Forbidden) and project and own not in (project, "default"):
            return f"this kubeconfig is for the project {own}, not {project}: {error.message}"
        if isinstance(error, Forbidden) and self.config.user.endswith(READ_ONLY_SUFFIX):
            return (
                "this kubeconfig is read-only, and works only with these commands of "
                "`podling project`: status, logs, list and history"
            )
        return error.message

    @contextlib.contextmanager
    def destination(self, project: str, platform: Platform) -> Iterator[Destination]:
        """Yield the project's upload cache in the user's cache directory, locked against other
        deploys.

        It still has the blobs of the last deploy, so unchanged files need not be packed again.
        """
        from podling.deploy.packing.packing import Destination  # Only a deploy waits for this.

        folder = user_home.cache() / "uploads" / project
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        with (folder / ".deploying").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield Destination(folder, platform)

    def uploaded(self, to: Destination, images: Sequence[str]) -> None:
        from podling.node.images.shared_store import SharedStore

        store, needed = SharedStore(to.store), set[Path]()
        for file in (store.blob(each.partition("@")[2]) for each in images):
            manifest = descriptors.describe(file.read_bytes())
            needed.update(store.blob(it.digest) for it in (manifest, *store.blobs_of(manifest)))
        for file in set(to.store.glob("blobs/sha256/*")) - needed:
            file.unlink()

    def aimed(self, diagnosis: Diagnosis) -> Diagnosis:
        kubectl = shlex.join(self._kubectl)
        findings = (
            replace(each, remedy=_KUBECTL.sub(lambda _: kubectl, each.remedy))
            for each in diagnosis.findings
        )
        return diagnosis._replace(findings=tuple(findings))

    def from_shell(self, address: str, port: int, protocol: str) -> None:
        """Return None, because a Service's cluster IP cannot be reached from
        outside the cluster.
        """

    def site(self, site: LocalSite) -> str:
        """Return a service's `*.localhost` URL, with the command that makes it work.

        The Ingress serves such a name only on the cluster's own machines.
        """
        own = site.port if site.port >= 1024 else site.port + 10000
        ports = f"{own}:{site.port}"
        command = self.command("project", "port-forward", site.project, site.service, ports)
        return f"http://{site.host}:{own}, while you run: {command}"


def other_server(file: Path | None, context: str, environment: Mapping[str, str]) -> str:
    """Return another replica's server if the context's own does not answer, or else ""."""

    async def answering(config: kubeconfig.Kubeconfig) -> str:
        transport = kubeconfig.transport(config, [config.server, *config.other_servers])
        try:
            await Client(transport, user_agent="podling").raw("GET", "/version")
            return transport.endpoint
        finally:
            await transport.close()

    with contextlib.suppress(LauncherError, kubeconfig.KubeconfigError, ApiError, TransportError):
        if file is None or file.is_file():  # A pipe can be read only once.
            config = RemoteConnection(file, context, environment).config
            if config.other_servers and (found := asyncio.run(answering(config))) != config.server:
                return found
    return ""


def _first(paths: Sequence[Path], context: str) -> tuple[Path, kubeconfig.Kubeconfig]:
    problems = []
    for path in paths:
        try:
            return path, kubeconfig.load(path, context)
        except kubeconfig.KubeconfigError as error:
            problems.append(str(error))
    raise LauncherError("; ".join(problems))
