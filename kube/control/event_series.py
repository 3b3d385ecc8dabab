"""Deduplicates, combines and rate-limits events to decide which Event objects to write. Pure.

The same event repeated for the same object is one Event whose `count` and `lastTimestamp` grow:

    back-off restarting a     ->  Create  count 1
    back-off restarting a     ->  Bump    count 2
    back-off restarting b     ->  Create  count 1

Events that differ only in their message are similar. Many similar events are combined into one, and
after a burst they are still counted but rarely written. This follows client-go's EventCorrelator,
except that its rate limit covers all reasons together, so that a flood of one hides the others.
"""

from collections import OrderedDict
from dataclasses import dataclass, field, replace
from typing import Any, Final

from podling.kube.objects import meta, names, timestamps
from podling.kube.objects.meta import Object

MAX_MESSAGE: Final = 1024
"""Most characters in a message; longer ones are truncated, as upstream does."""
MAX_DISTINCT, WINDOW = 9, 600.0
"""Up to MAX_DISTINCT similar events get their own Event. The count resets after WINDOW quiet
seconds.
"""
COMBINED: Final = "(combined from similar events): "
FORGET_AFTER: Final = 3600.0
"""Quiet seconds after which a series is forgotten. Its Event has expired by then."""
BURST, REFILL = 25, 300.0
"""Rate limit for similar events: BURST writes in a row, then one every REFILL seconds."""


@dataclass(frozen=True, slots=True)
class Happening:
    """One occurrence of an event about an object."""

    component: str
    """The reporting component, such as `kubelet`."""
    involved: tuple[tuple[str, str], ...]
    """The fields of the reference to the object (core/v1 ObjectReference)."""
    type: str
    """Normal or Warning."""
    reason: str
    message: str


@dataclass(slots=True)
class Series:
    """The state of one Event object, which counts the repeats of an occurrence."""

    happening: Happening
    name: str
    namespace: str
    first: float
    """Wall clock time of the first occurrence, in seconds."""
    last: float
    count: int = 0
    written: int = 0
    """The count last written to the API server; 0 if the Event has not been created yet."""
    throttled: bool = False
    """Whether the rate limit keeps the latest occurrence from being written."""


@dataclass(slots=True)
class _Similar:
    """A group of similar events: its series and its token bucket."""

    last: float
    tokens: float = BURST
    series: dict[str, Series] = field(default_factory=dict)
    """The series by message; the combined one is under COMBINED."""


def happening(
    component: str, obj: Object, type_: str, reason: str, message: str, field_path: str
) -> Happening:
    """Build the `Happening` for an object. `field_path` names a part, such as
    `spec.containers{web}`.
    """
    involved = {
        "kind": obj.get("kind", ""),
        "namespace": meta.namespace(obj),
        "name": meta.name(obj),
        "uid": meta.uid(obj),
        "apiVersion": obj.get("apiVersion", ""),
        "resourceVersion": meta.resource_version(obj),
        "fieldPath": field_path,
    }
    if len(message) > MAX_MESSAGE:
        message = message[: MAX_MESSAGE - 3] + "..."
    reference = tuple((name, value) for name, value in involved.items() if value)
    return Happening(component, reference, type_, reason, message)


class SeriesMemory:
    """The most recently used groups of similar series, evicted in LRU order."""

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._similar: OrderedDict[object, _Similar] = OrderedDict()
        self._last_stamp = 0

    def count(self, happening: Happening, now: float) -> Series:
        """Count an occurrence and return the series it belongs to. `now` is wall clock time in
        seconds.
        """
        similar, message = self._group(happening, now), happening.message
        if message not in similar.series and now - similar.last > WINDOW:
            similar.series.clear()
        if message not in similar.series and len(similar.series) >= MAX_DISTINCT:
            happening = replace(happening, message=(COMBINED + message)[:MAX_MESSAGE])
            message = COMBINED
        series = similar.series.get(message)
        if series is None:
            series = similar.series[message] = self._begin(happening, now)
        similar.tokens = min(BURST, similar.tokens + max(0.0, now - similar.last) / REFILL)
        # A new message is always written; there are only MAX_DISTINCT of them.
        series.throttled = series.count > 0 and similar.tokens < 1
        if not series.throttled:
            similar.tokens -= 1
        series.happening = happening
        series.count += 1
        series.last = similar.last = now
        return series

    def _group(self, happening: Happening, now: float) -> _Similar:
        while self._similar and now - next(iter(self._similar.values())).last > FORGET_AFTER:
            self._similar.popitem(last=False)
        key = self._key(happening)
        similar = self._similar.setdefault(key, _Similar(now))
        self._similar.move_to_end(key)
        if len(self._similar) > self._capacity:
            self._similar.popitem(last=False)
        return similar

    def _begin(self, happening: Happening, now: float) -> Series:
        involved = dict(happening.involved)
        # Names are unique within this memory even if the clock stands still.
        self._last_stamp = max(self._last_stamp + 1, int(now * 1e9))
        stamp = f".{self._last_stamp:x}"
        name = involved["name"][: names.DNS_SUBDOMAIN_MAX - len(stamp)].rstrip("-.")
        return Series(
            happening,
            name=name + stamp,
            namespace=involved.get("namespace", "default"),
            first=now,
            last=now,
        )

    @staticmethod
    def _key(happening: Happening) -> object:
        """Return the key that groups similar events. It ignores the object's resourceVersion."""
        fields = (item for item in happening.involved if item[0] != "resourceVersion")
        said = (happening.component, happening.type, happening.reason)
        return (tuple(fields), *said)


def event_object(series: Series, host: str) -> Object:
    """Return the Event object to create. `host` is the reporting component's node, if it has
    one.
    """
    happening = series.happening
    source = {"component": happening.component} | ({"host": host} if host else {})
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": series.name, "namespace": series.namespace},
        "involvedObject": dict(happening.involved),
        "reason": happening.reason,
        "message": happening.message,
        "type": happening.type,
        "source": source,
        "reportingComponent": happening.component,
        "reportingInstance": host,
        "firstTimestamp": timestamps.format_time(series.first),
        "lastTimestamp": timestamps.format_time(series.last),
        "count": series.count,
    }


def bump_patch(series: Series) -> dict[str, Any]:
    """Return the merge patch that updates an Event's count, message and last timestamp."""
    return {
        "count": series.count,
        "message": series.happening.message,
        "lastTimestamp": timestamps.format_time(series.last),
    }
