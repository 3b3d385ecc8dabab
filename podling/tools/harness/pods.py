"""Decides what the simulated pods of an in-memory cluster do."""

from dataclasses import dataclass
from typing import Self, TypedDict, Unpack

from podling.cluster.clients.admin_client import AdminClient


class Match(TypedDict, total=False):
    """Which containers a rule is for, and the log that they have."""

    namespace: str
    selector: str
    container: str
    logs: str


@dataclass(frozen=True, slots=True)
class PodRule:
    """A rule that is in force. As a context manager, it is removed at the end of the block."""

    api: AdminClient
    id: str

    def remove(self) -> None:
        self.api.control("DELETE", f"pods/{self.id}")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.remove()


@dataclass(frozen=True, slots=True)
class Pods:
    """Adds rules for existing and future pods. `name` may have wildcards; the newest rule wins."""

    api: AdminClient

    def fail(self, name: str = "*", *, exit_code: int = 1, **match: Unpack[Match]) -> PodRule:
        """Make containers exit with an error. The pod's restart policy decides what follows."""
        return self._add({"outcome": "fail", "name": name, "exitCode": exit_code, **match})

    def finish(self, name: str = "*", **match: Unpack[Match]) -> PodRule:
        """Make containers exit with code 0."""
        return self._add({"outcome": "finish", "name": name, **match})

    def unready(self, name: str = "*", **match: Unpack[Match]) -> PodRule:
        """Keep containers running, but not ready."""
        return self._add({"outcome": "unready", "name": name, **match})

    def run(self, name: str = "*", **match: Unpack[Match]) -> PodRule:
        """Keep containers running and ready, also those of Jobs, which otherwise finish at once."""
        return self._add({"outcome": "run", "name": name, **match})

    def answer(
        self,
        command: str,
        output: str = "",
        exit_code: int = 0,
        *,
        name: str = "*",
        **match: Unpack[Match],
    ) -> PodRule:
        """Give `exec` this result if its words, joined by spaces, match the pattern `command`."""
        result = {"command": command, "output": output, "execCode": exit_code}
        return self._add({"outcome": "answer", "name": name, **result, **match})

    def _add(self, rule: dict[str, object]) -> PodRule:
        return PodRule(self.api, self.api.control("POST", "pods", rule)["id"])
