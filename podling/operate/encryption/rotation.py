"""Carries out a key rotation on all machines that have a replica."""

import json
from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

from podling.cluster.clients.api_client import ApiProbe, ProbeError, ProbeSession
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import MachineError, Roster, TryAgain
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state import cluster_file
from podling.cluster.waiting import Deadline
from podling.controlplane.apiserver.encryption import configuration
from podling.controlplane.apiserver.encryption.configuration import Provider
from podling.operate.encryption import plan
from podling.operate.encryption.key_file import KeyFile
from podling.operate.encryption.plan import Providers
from podling.operate.machines.administration import check_administers

HERE = "this machine"
PATH = "/v1/encryption"
PAGE = 100
REQUEST_SECONDS = 30.0
TEMPORARY = (0, HTTPStatus.TOO_MANY_REQUESTS, *range(HTTPStatus.BAD_GATEWAY, 505))


class Keys:
    """The encryption keys of a running cluster. All methods raise LauncherError."""

    def __init__(self, layout: Layout, patience: float, say: Callable[[str], None]) -> None:
        """`patience` is the number of seconds to wait for each machine and request."""
        self._cluster = cluster_file.load(layout.cluster_file)
        if self._cluster.in_memory:
            raise LauncherError("an in-memory cluster stores nothing, so it encrypts nothing")
        layout.check_owner()
        check_administers(layout, self._cluster)
        self._file = KeyFile(layout)
        self._probe = ApiProbe.of(layout)
        self._patience = patience
        self._say = say
        self._addresses: dict[str, str] = {}
        self._texts: dict[str, str] = {}

    def current(self) -> dict[str, Providers]:
        """Return the providers that each machine has."""
        self._addresses = self._machines()
        self._texts = {name: self._ask(name) for name in self._addresses}
        return {name: plan.providers_of(text, name) for name, text in self._texts.items()}

    def rotate(self, new: Provider) -> int:
        """Store all Secrets with `new`, and return their number."""
        steps = plan.rotation(self.current(), new)
        self._secrets()  # No key is touched while a Secret is unreadable, or the API is down.
        self._say("giving the new key to all replicas")
        self._distribute(steps.reading)
        self._say("switching all replicas to the new key")
        self._distribute(dict.fromkeys(self._texts, steps.writing))
        paths = self._secrets()
        self._say(f"rewriting {len(paths)} Secrets")
        with self._probe.session(REQUEST_SECONDS) as session:
            for path in paths:
                self._rewrite(session, path)
        self._say("removing the older keys")
        self._distribute(dict.fromkeys(self._texts, steps.final))
        return len(paths)

    def _distribute(self, wanted: Mapping[str, Providers]) -> None:
        # All rotations go through the machines in one order, so that the first one decides a race.
        for name in sorted(wanted):
            text = configuration.dump(configuration.for_secrets(*wanted[name]))
            self._ask(name, text)
            self._texts[name] = text
        if self._machines() != self._addresses:
            raise LauncherError("a machine has joined or left meanwhile: repeat the command")

    def _machines(self) -> dict[str, str]:
        if self._cluster.machine is None:
            return {HERE: ""}
        with self._probe.session(REQUEST_SECONDS) as session:
            current = Roster.of(self._api(session, "GET", roster.PATH))
        return {each.name: each.address for each in current.replicas}

    def _ask(self, name: str, text: str | None = None) -> str:
        """Return a machine's file, after replacing it if `text` is given."""

        def here() -> str:
            if text is not None:
                self._file.replace(self._texts[name], text)
            return self._file.read()

        def there() -> str:
            change = {} if text is None else {"expected": self._texts[name], "text": text}
            method, body = ("PUT", json.dumps(change).encode()) if change else ("GET", b"")
            try:
                address = self._addresses[name]
                answer = self._probe.send(method, address, AGENT_PORT, PATH, body, REQUEST_SECONDS)
            except ProbeError as error:
                failure = TryAgain if error.status in TEMPORARY else MachineError
                raise failure(f"{error.message} ({name})") from None
            return str(json.loads(answer))

        return self._patiently(name, here if name == HERE else there)

    def _secrets(self) -> list[str]:
        paths: list[str] = []
        token = ""
        with self._probe.session(REQUEST_SECONDS) as session:
            while True:
                query = f"limit={PAGE}&continue={quote(token)}"
                page = self._api(session, "GET", f"/api/v1/secrets?{query}")
                metadata = (each["metadata"] for each in page["items"])
                paths += [
                    f"/api/v1/namespaces/{m['namespace']}/secrets/{m['name']}" for m in metadata
                ]
                if not (token := page["metadata"].get("continue", "")):
                    return paths

    def _rewrite(self, session: ProbeSession, path: str) -> None:
        """Update a Secret without a change, which stores it again if its key is an old one."""
        gone = (HTTPStatus.NOT_FOUND,)
        if (secret := self._api(session, "GET", path, expected=gone)) is None:
            return
        try:
            self._api(session, "PUT", path, json.dumps(secret).encode())
        except LauncherError:
            # One that was deleted or changed meanwhile needs nothing more. The status code cannot
            # tell that, because admission may deny an update with any code.
            if self._api(session, "GET", path, expected=gone) == secret:
                raise

    def _api(
        self,
        session: ProbeSession,
        method: str,
        path: str,
        body: bytes = b"",
        expected: tuple[int, ...] = (),
    ) -> Any:
        def attempt() -> Any:
            address, port = self._cluster.api_address, self._cluster.api_port
            try:
                return json.loads(session.request(method, address, port, path, body))
            except ProbeError as error:
                if error.status in expected:
                    return None
                failure = TryAgain if error.status in TEMPORARY else LauncherError
                raise failure(f"{method} {path.partition('?')[0]}: {error.message}") from None

        return self._patiently("the API", attempt)

    def _patiently[T](self, who: str, attempt: Callable[[], T]) -> T:
        reason = ""

        def once() -> tuple[T] | None:
            nonlocal reason
            try:
                return (attempt(),)
            except TryAgain as error:
                reason = str(error)
                return None

        return Deadline(self._patience, self._say).wait_for(once, lambda: f"{who}: {reason}")[0]
