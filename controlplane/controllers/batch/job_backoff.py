"""How long a Job waits before it replaces a failed pod; pure.

Source: the Kubernetes document "Jobs: pod backoff failure policy".
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from podling.controlplane.controllers import pod_state
from podling.controlplane.controllers.batch.job_tally import Tally
from podling.kube.objects import meta

CAP = 600.0
"""Seconds."""
DOUBLINGS = 20
"""After so many, any first delay has reached CAP."""
SKEW = 60.0
"""Seconds. A time further in the future was recorded before the clock was set back."""


@dataclass(frozen=True, slots=True)
class Streak:
    """The failures of a Job since its last success, which outlast their pods."""

    failures: Mapping[str, float] = field(default_factory=dict)
    """By the pod's uid, when it failed; like `succeeded`, in seconds since the Unix epoch."""
    succeeded: float = 0.0

    def including(self, tally: Tally, now: float) -> "Streak":
        """With the pods that there are now."""
        done = (pod for pod in tally.pods if pod_state.phase(pod) == "Succeeded")
        successes = (self.succeeded, *map(pod_state.finished_at, done))
        succeeded = max((time for time in successes if time <= now + SKEW), default=0.0)
        # Those that were counted tell a new leader of the streak. Deleted ones may be surplus.
        counted = (pod for pod in tally.pods if tally.is_failed(pod) and not meta.is_deleting(pod))
        seen = {meta.uid(pod): pod_state.finished_at(pod) for pod in (*counted, *tally.failed)}
        known = sorted({**seen, **self.failures}.items(), key=lambda failure: failure[1])
        latest = {uid: time for uid, time in known[-1 - DOUBLINGS :] if time > succeeded}
        return Streak(latest, succeeded)

    def wait(self, now: float, backoff: float) -> float:
        """See `remaining`."""
        last = max((time for time in self.failures.values() if time <= now + SKEW), default=0.0)
        return remaining(len(self.failures), last, now, backoff)


def remaining(failures: int, last: float, now: float, backoff: float) -> float:
    """Seconds until the next pod: `backoff` after the `last` failure, doubled for each earlier."""
    if not failures or last > now + SKEW:
        return 0.0
    return max(0.0, last + min(CAP, backoff * 2.0 ** min(failures - 1, DOUBLINGS)) - now)
