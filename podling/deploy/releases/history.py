"""Reads a project's release history, and finds its current release and the one to
go back to. Pure.
"""

import dataclasses
from collections.abc import Sequence
from typing import Final

from podling.deploy import checks
from podling.deploy.live import Live
from podling.deploy.model import ProjectError
from podling.deploy.releases import adoption, release
from podling.deploy.releases.release import SUCCEEDED, Entry, Release
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

KEPT: Final = 10


def entries(live: Live) -> list[Entry]:
    """Return the summary of each recorded release, oldest first. Raises ProjectError."""
    found = filter(None, map(release.entry, live.own(kinds.CONFIG_MAP).values()))
    return sorted(found, key=lambda each: each.number)


def pending_release(
    deployment: Object, previous: Release | None
) -> release_labels.PendingRelease | None:
    """Return the pending release that a Deployment's labels name, or None.

    Labels of a release that has since succeeded are ignored.
    """
    pending = release_labels.of(deployment)
    return pending if pending and previous and pending.release > previous.number else None


class History:
    """The releases that are recorded in a project's namespace, oldest first.

    The constructor raises ProjectError if a newer Podling has written one.
    """

    def __init__(self, live: Live) -> None:
        self.project = live.project
        self._numbers = [each.number for each in entries(live)]
        secrets = live.own(kinds.SECRET)
        records = live.own(kinds.CONFIG_MAP).items()
        whole = filter(None, (release.decode(each, secrets.get(name)) for name, each in records))
        self.releases: list[Release] = sorted(whole, key=lambda each: each.number)
        self.adopted = None if self.releases else adoption.adopted(live, self.next_number)
        """For a project without a stored release history, the release that was reconstructed from
        its running objects.
        """
        self.recovered: Release | None = None
        """The project's first release if it became ready only after `podling deploy` had exited, or
        else None.

        It counts as successful, and the next rollout stores that outcome.
        """
        if self.adopted:
            self.releases.append(self.adopted)
            self._numbers.append(self.adopted.number)
        elif not self.previous and self.releases and _runs(self.releases[-1], live):
            self.recovered = self.releases[-1] = dataclasses.replace(
                self.releases[-1], outcome=SUCCEEDED, reason="it became ready later"
            )

    @property
    def next_number(self) -> int:
        return max(self._numbers, default=0) + 1

    @property
    def succeeded(self) -> list[Release]:
        """The releases that have succeeded, newest first."""
        return [each for each in reversed(self.releases) if each.outcome == SUCCEEDED]

    @property
    def previous(self) -> Release | None:
        """The release that a failed rollout goes back to: the last one that succeeded.

        It is None if there is none, or if that release took the project down.
        """
        return next((each for each in self.succeeded[:1] if each.objects), None)

    @property
    def current(self) -> Release | None:
        """The release whose objects are in the namespace.

        That is the last successful one, or else the newest, since a first release stays even if it
        fails.
        """
        return self.previous or next(reversed(self.releases), None)

    def expired(self, newest: int) -> Sequence[int]:
        """Return the numbers of the releases whose records can be deleted once `newest` is added.

        The last two successful releases are always kept, so that a rollback stays possible.
        """
        numbers = sorted({*self._numbers, newest})
        needed = {newest, *(each.number for each in self.succeeded[:2])}
        return [each for each in numbers if each not in needed][: max(0, len(numbers) - KEPT)]

    def need_current(self) -> Release:
        if self.current is None:
            raise ProjectError(f"nothing is deployed as {self.project}; see: podling project list")
        return self.current


def _runs(candidate: Release, live: Live) -> bool:
    running = live.own(kinds.DEPLOYMENT)
    wanted = [each for each in candidate.objects if each["kind"] == "Deployment"]
    return bool(wanted) and all(
        (found := running.get(meta.name(each)))
        and release_labels.is_complete(found)
        and checks.have_same_pods(found, each)
        for each in wanted
    )
