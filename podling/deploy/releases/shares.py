"""Decides which pods, and which of their lines of log, belong to a release. Pure.

A pod does not name its release, or every deploy would replace it. So it is recognized by what it
runs, and by when it was made. A pod that outlives its release is shared out by time.
"""

from collections.abc import Callable, Sequence

from podling.deploy import checks
from podling.deploy.releases.release import SUCCEEDED, Entry, Release
from podling.kube.objects import kept_logs, timestamps
from podling.kube.objects.kept_logs import NEVER, Share
from podling.kube.objects.meta import Object


def of(
    release: Release, entries: Sequence[Entry], load: Callable[[int], Release | None]
) -> list[Share]:
    """Return a share for each service of a release. `entries` are all releases, oldest first."""
    succeeded = [each for each in entries if each.outcome == SUCCEEDED]
    earlier = [each for each in succeeded if each.number < release.number]
    # A failed release is undone, unless there is nothing to go back to.
    has_served = release.outcome == SUCCEEDED or not earlier
    ending = succeeded if release.outcome == SUCCEEDED else entries
    later = [each for each in ending if each.number > release.number]
    previous = load(earlier[-1].number) if earlier else None
    following = load(later[0].number) if later else None
    # The first release may have been recorded long after its pods were made.
    start = _time(release) if release.number > 1 else 0.0
    end = _time(later[0]) if later else NEVER
    shares = []
    for name, workload in release.workloads.items():
        is_inherited = _has_same(previous, name, workload)
        if has_served or not is_inherited:
            share = Share(
                name,
                kept_logs.fingerprint(workload["spec"]["template"]["spec"]),
                created_from=0.0 if is_inherited or previous is None else start,
                created_before=end,
                since=start,
                before=end if _has_same(following, name, workload) else NEVER,
            )
            shares.append(share)
    return shares


def _has_same(other: Release | None, name: str, workload: Object) -> bool:
    counterpart = other.workloads.get(name) if other else None
    return counterpart is not None and checks.have_same_pods(counterpart, workload)


def _time(entry: Entry) -> float:
    return timestamps.parse_time(entry.summary.time)
