"""Works out a profile's enabled plugins, and their weights, at each extension point.

`multiPoint` changes the default plugins at all points that they extend. The configuration of a
single point takes precedence over it.
"""

from collections.abc import Mapping
from typing import Any, Final

from podling.controlplane.scheduler.configuration.schema import (
    ConfigurationError,
    PluginSet,
    check_unique,
    convert,
)
from podling.controlplane.scheduler.profiles import Listers, default_plugins

Enabled = dict[str, int]
"""Maps plugin names to weights, in the order in which the plugins are called."""

MULTI_POINT: Final = "multiPoint"
_PLUGINS: Final = default_plugins(Listers())
_FILTERS: Final = {"NodeName", *(name for name, each in _PLUGINS.items() if each.plugin.can_filter)}
_SCORES: Final = {"VolumeBinding", *(name for name, each in _PLUGINS.items() if each.weight)}
_BINDERS: Final = {"VolumeBinding", "DynamicResources"}

EXTENDED_BY: Final[Mapping[str, set[str]]] = {
    "preEnqueue": {"SchedulingGates", "DynamicResources", "DefaultPreemption"},
    "queueSort": {"PrioritySort"},
    "preFilter": _FILTERS,
    "filter": _FILTERS,
    "postFilter": {"DynamicResources", "DefaultPreemption"},
    "preScore": _SCORES,
    "score": _SCORES,
    "reserve": _BINDERS,
    "permit": set(),
    "preBind": _BINDERS,
    "bind": {"DefaultBinder"},
    "postBind": set(),
}
"""The plugins of each extension point, by upstream's names. Those without a file in `plugins` are
built into the scheduler.
"""
DEFAULTS: Final[Mapping[str, int]] = {
    **{name: each.weight for name, each in _PLUGINS.items()},
    **dict.fromkeys(("PrioritySort", "NodeName", "DefaultPreemption", "DefaultBinder"), 0),
}


def enabled_plugins(plugins: Mapping[str, Any], path: str) -> dict[str, Enabled]:
    """Return the enabled plugins by extension point, given the field `plugins` at `path`.

    Raises ConfigurationError.
    """
    sets = {point: _read(given, point, f"{path}.{point}") for point, given in plugins.items()}
    multi_point = sets.get(MULTI_POINT, PluginSet())
    everywhere = _not_disabled(DEFAULTS, multi_point) | _listed(multi_point)
    found = {}
    for point, extending in EXTENDED_BY.items():
        own = sets.get(point, PluginSet())
        found[point] = _listed(own)
        for name, weight in _not_disabled(everywhere, own).items():
            if name in extending:
                found[point].setdefault(name, weight)
    _check_complete(found, path)
    return found


def check_known(name: str, path: str) -> None:
    """Raise ConfigurationError if there is no plugin with this name."""
    if name not in DEFAULTS:
        known = ", ".join(sorted(DEFAULTS))
        raise ConfigurationError(path, f'plugin "{name}" does not exist; there are: {known}')


def _read(given: object, point: str, path: str) -> PluginSet:
    if point != MULTI_POINT and point not in EXTENDED_BY:
        known = ", ".join((MULTI_POINT, *EXTENDED_BY))
        raise ConfigurationError(path, f"unknown extension point; there are: {known}")
    found = convert(given, PluginSet, path)
    check_unique([each.name for each in found.enabled], f"{path}.enabled", "name")
    for index, each in enumerate(found.enabled):
        where = f"{path}.enabled[{index}].name"
        check_known(each.name, where)
        if each.name not in EXTENDED_BY.get(point, DEFAULTS):
            raise ConfigurationError(where, f'plugin "{each.name}" does not extend {point}')
    for index, each in enumerate(found.disabled):
        if each.name != "*":
            check_known(each.name, f"{path}.disabled[{index}].name")
    return found


def _listed(plugins: PluginSet) -> Enabled:
    return {each.name: each.weight or 1 for each in plugins.enabled}


def _not_disabled(inherited: Mapping[str, int], plugins: PluginSet) -> Enabled:
    disabled = {each.name for each in plugins.disabled}
    return {name: weight for name, weight in inherited.items() if disabled.isdisjoint((name, "*"))}


def _check_complete(found: Mapping[str, Enabled], path: str) -> None:
    binders = _BINDERS & found["filter"].keys()
    needed = {point: EXTENDED_BY[point] for point in ("queueSort", "bind")}
    for point, names in (needed | {"reserve": binders, "preBind": binders}).items():
        if missing := names - found[point].keys():
            raise ConfigurationError(f"{path}.{point}", f"{min(missing)} must be enabled")
