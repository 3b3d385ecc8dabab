"""Loads the scheduler's configuration from the text of a KubeSchedulerConfiguration file."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from podling.controlplane.scheduler.configuration import extension_points, plugin_args
from podling.controlplane.scheduler.configuration.schema import (
    ConfigurationError,
    KubeSchedulerConfiguration,
    ProfileEntry,
    check_unique,
    convert,
)
from podling.controlplane.scheduler.pending import PendingConfig
from podling.controlplane.scheduler.pod_info import DEFAULT_SCHEDULER
from podling.controlplane.scheduler.profiles import (
    EnabledPlugin,
    Listers,
    Profile,
    default_plugins,
    default_profile,
)
from podling.kube.encoding import config_files
from podling.kube.encoding.config_fields import without_nulls

OF_THE_PROCESS: Final = (
    "clientConnection",
    "delayCacheUntilActive",
    "enableContentionProfiling",
    "enableProfiling",
    "leaderElection",
    "parallelism",
)
"""Common fields that configure a scheduler process, and are ignored because ours runs in a
replica.
"""


def _default_profiles(listers: Listers) -> Iterable[Profile]:
    return (default_profile(listers),)


@dataclass(frozen=True, slots=True)
class SchedulerConfig:
    profiles: Callable[[Listers], Iterable[Profile]] = _default_profiles
    """Builds one profile per scheduler name. Pods that name another scheduler are left alone."""
    pending: PendingConfig = field(default_factory=PendingConfig)
    bindings_in_flight: int = 64
    """Most concurrent bindings. No further pod is scheduled while this many are in progress."""
    condition_backoff: tuple[float, float] = (0.1, 10.0)
    """First and longest delay, in seconds, between attempts to write a pod's condition."""
    warnings: tuple[str, ...] = ()
    """Warnings about the configuration file, to show to its author."""
    nominates: bool = True
    """Whether a pod that waits for volumes or devices gets a `nominatedNodeName`, as since 1.35."""


def load(text: str, *, is_stored: bool = False) -> SchedulerConfig:
    """Parse a KubeSchedulerConfiguration in YAML or JSON. Raises ConfigurationError.

    A stored one may have duplicate default constraints, which earlier releases accepted.
    """
    try:
        document = config_files.parse(text, unique=True)
    except config_files.FileError as error:
        raise ConfigurationError("", str(error)) from None
    fields = convert(without_nulls(document), dict[str, Any], "")
    ignored = [name for name in OF_THE_PROCESS if fields.pop(name, None) is not None]
    warnings = [f"{name}: ignored, as the scheduler runs inside the replicas" for name in ignored]
    file = convert(fields, KubeSchedulerConfiguration, "")
    if file.extenders:
        raise ConfigurationError("extenders", "scheduler extenders are not supported")
    names = [profile.scheduler_name for profile in _profiles(file, Listers(), is_new=not is_stored)]
    check_unique(names, "profiles", "schedulerName")
    if DEFAULT_SCHEDULER not in names:
        warnings.append(f"profiles: none is {DEFAULT_SCHEDULER}, so pods need a schedulerName")
    return SchedulerConfig(partial(_profiles, file), _pending(file), warnings=tuple(warnings))


def _pending(file: KubeSchedulerConfiguration) -> PendingConfig:
    first = file.pod_initial_backoff_seconds or PendingConfig().backoff_first
    cap = file.pod_max_backoff_seconds or PendingConfig().backoff_cap
    if cap < first:
        problem = "must be greater than or equal to podInitialBackoffSeconds"
        raise ConfigurationError("podMaxBackoffSeconds", problem)
    return PendingConfig(first, cap)


def _profiles(
    file: KubeSchedulerConfiguration, listers: Listers, *, is_new: bool = False
) -> list[Profile]:
    profiles = []
    for index, entry in enumerate(file.profiles or (ProfileEntry(),)):
        path = f"profiles[{index}]"
        if entry.scheduler_name is None and len(file.profiles) > 1:
            raise ConfigurationError(f"{path}.schedulerName", "Required value")
        at = extension_points.enabled_plugins(entry.plugins, f"{path}.plugins")
        available = default_plugins(listers)
        plugins = tuple(
            EnabledPlugin(available[name].plugin, at["score"].get(name, 0), name in at["filter"])
            for name in at["filter"] | at["score"] | at["preEnqueue"]
            if name in available
        )
        own = entry.percentage_of_nodes_to_score
        profile = Profile(
            plugins,
            entry.scheduler_name or DEFAULT_SCHEDULER,
            preempts="DefaultPreemption" in at["postFilter"],
            percentage_of_nodes_to_score=file.percentage_of_nodes_to_score if own is None else own,
        )
        profiles.append(_with_args(profile, entry, f"{path}.pluginConfig", is_new=is_new))
    return profiles


def _with_args(profile: Profile, entry: ProfileEntry, path: str, *, is_new: bool) -> Profile:
    check_unique([each.name for each in entry.plugin_config], path, "name")
    for index, each in enumerate(entry.plugin_config):
        extension_points.check_known(each.name, f"{path}[{index}].name")
        where = f"{path}[{index}].args"
        args = convert(each.args, plugin_args.ARGS.get(each.name, plugin_args.Args), where)
        if args.kind not in ("", f"{each.name}Args"):
            raise ConfigurationError(f"{where}.kind", f"must be {each.name}Args")
        if is_new and isinstance(args, plugin_args.PodTopologySpreadArgs):
            args.check_unique(where)
        profile = args.apply(profile, where)
    return profile
