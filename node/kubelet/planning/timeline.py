"""When a pod's containers were created and when they ended, by the monotonic clock. Pure.

The runtime's timestamps are wall times, which say nothing about order or elapsed time once the
clock has been set. So an event counts as having happened when the kubelet first saw it, and the
timestamps only order events that were seen together.
"""

import math

from podling.node.kubelet.planning.runtime_status import Container, PodRuntime

TICK = 1e-6
"""Seconds between events that were seen at the same moment."""


class Timeline:
    """The monotonic start and end times of containers; unobserved ones use their timestamps."""

    def __init__(self) -> None:
        self._times: dict[tuple[str, bool], float] = {}
        """The observed times, by container ID and by whether the event is the container's end."""
        self._latest = -math.inf

    def observe(self, runtime: PodRuntime, now: float) -> None:
        stamps = {(each.id, False): each.created_at for each in runtime.containers}
        stamps |= {(each.id, True): each.finished_at for each in runtime.containers if each.ended}
        self._times = {event: time for event, time in self._times.items() if event in stamps}
        for event in sorted(stamps.keys() - self._times.keys(), key=lambda e: (stamps[e], e)):
            self._times[event] = self._latest = max(now, self._latest + TICK)

    def created(self, container: Container) -> float:
        return self._times.get((container.id, False), container.created_at)

    def finished(self, container: Container) -> float:
        return self._times.get((container.id, True), container.finished_at)
