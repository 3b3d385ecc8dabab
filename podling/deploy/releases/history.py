"""A project's releases, and which of them a new one follows. Pure."""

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
    """Return what the ConfigMaps say, oldest first. Raises ProjectError."""
    found = filter(None, map(release.entry, live.own(kinds.CONFIG_MAP).values()))
    return sorted(found, key=lambda each: each.number)


def open_trial(deployment: Object, previous: Release | None) -> release_labels.Trial | None:
    """Return the Deployment's trial, unless its release has succeeded."""
    trial = release_labels.of(deployment)
    return trial if trial and previous and trial.release > previous.number else None


class History:
    """Raises ProjectError."""

    def __init__(self, live: Live) -> None:
        self.project = live.project
        self._numbers = [each.number for each in entries(live)]
        secrets = live.own(kinds.SECRET)
        records = live.own(kinds.CONFIG_MAP).items()
        whole = filter(None, (release.decode(each, secrets.get(name)) for name, each in records))
        self.releases: list[Release] = sorted(whole, key=lambda each: each.number)
        self.adopted = None if self.releases else adoption.adopted(live, self.next_number)
        """A release that has yet to be recorded."""
        self.recovered: Release | None = None
        """A first release that became ready after its command had ended, and has yet to say so."""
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
        """Newest first."""
        return [each for each in reversed(self.releases) if each.outcome == SUCCEEDED]

    @property
    def previous(self) -> Release | None:
        """What a failed release goes back to: the last that succeeded, unless it runs nothing."""
        return next((each for each in self.succeeded[:1] if each.objects), None)

    @property
    def current(self) -> Release | None:
        """What the namespace has. A first release stays even if it fails."""
        return self.previous or next(reversed(self.releases), None)

    def expired(self, newest: int) -> Sequence[int]:
        """Return the numbers to forget. Failures never push out what a rollback needs."""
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
