"""Reads the `x-podling` key of a volume in a compose file, which says how it is kept safe. Pure."""

import math
from collections.abc import Mapping
from typing import Any

from podling.aiokit.timing import durations
from podling.deploy.reading import compose_values as values
from podling.kube.objects import standing_orders
from podling.kube.objects.own_volumes import MAX_PAUSE, PAUSE_MAX
from podling.kube.objects.volume_state import INTERVAL, INTERVAL_MIN


def annotations(volume: Any) -> tuple[tuple[str, str], ...]:
    """Return the annotations for the claim of a top-level volume. Raises ValueError."""
    keys = "copy_interval", "max_pause", "recover_after"
    given = values.mapping(values.mapping(volume).get("x-podling"), keys)
    interval, pause = given.get("copy_interval"), given.get("max_pause")
    if interval not in (None, "off") and not durations.is_between(
        str(interval), INTERVAL_MIN, math.inf
    ):
        raise ValueError(
            f"`copy_interval` must be `off`, or a duration of {INTERVAL_MIN:g}s or more, such as 5m"
        )
    if pause is not None and not durations.is_between(str(pause), 0, PAUSE_MAX):
        raise ValueError(
            f"`max_pause` must be 0, or a duration of up to {durations.show(PAUSE_MAX)}, such as 5s"
        )
    found = {INTERVAL: interval, MAX_PAUSE: pause, standing_orders.WANTED: order(given)}
    return tuple((key, str(it)) for key, it in found.items() if it)


def order(given: Mapping[str, Any]) -> str:
    """Return the `recover_after` of an `x-podling` key, or "". Raises ValueError."""
    if (text := given.get("recover_after")) is None:
        return ""
    try:
        standing_orders.parse(str(text))
    except ValueError as error:
        raise ValueError(f"`recover_after` {error}") from None
    return str(text)
