"""The part of the table of settings that turns conveniences off, and the preset `--strict`.

No process of a cluster reads `strict`. Each reads the settings that the preset has changed.
"""

from dataclasses import dataclass

from podling.cluster.config.kubeadm_settings import KubeadmSettings
from podling.cluster.config.setting_rows import Restart, Section, setting

PRESET = {
    "endpoint_failover": False,
    "stand_ins": "never",
    "drop_denied": True,
    "remove_lost_pods": False,
    "sleep_ignores_sigterm": True,
    "report_brief_states": False,
    "alpha_fields": False,
    "lenient_pods": False,
}


def _check_switch(value: object) -> None:
    if not isinstance(value, bool):
        raise ValueError(f"must be True or False, not {value!r}")


@dataclass(frozen=True, slots=True, kw_only=True)
class StrictSettings(KubeadmSettings):
    """`cluster.yaml` has only those of these settings that differ from their defaults."""

    strict: bool = setting(
        False,
        Section.COMMON,
        "Turn off the conveniences that let a test pass here and fail on Kubernetes. The machine "
        "must be able to give pods network namespaces and all user IDs. This sets --stand-ins, "
        "--sleep-ignores-sigterm and the options under 'Conveniences' in --help-all, unless you "
        "give them too.",
        check=_check_switch,
        restarts=Restart.REPLICAS_AND_NODES,
    )
    endpoint_failover: bool = setting(
        True,
        Section.CONVENIENCES,
        "Let the proxies try another endpoint of a Service if one refuses or is slow.",
        restarts=Restart.NODES,
    )
    drop_denied: bool = setting(
        False,
        Section.CONVENIENCES,
        "Drop the packets that a NetworkPolicy denies, if pods have network namespaces (default: "
        "refuse them at once).",
        restarts=Restart.NODES,
    )
    remove_lost_pods: bool = setting(
        True,
        Section.CONVENIENCES,
        "Remove the pods of an unreachable node where that is safe, instead of leaving them "
        "Terminating.",
        restarts=Restart.REPLICAS,
    )
    report_brief_states: bool = setting(
        True,
        Section.CONVENIENCES,
        "Briefly show a container that exits at once as Running. Ignored with --timings upstream.",
        restarts=Restart.NODES,
    )
    alpha_fields: bool = setting(
        True,
        Section.CONVENIENCES,
        "Accept `lifecycle.stopSignal` in the newest version without its feature gate.",
        restarts=Restart.REPLICAS,
    )
    lenient_pods: bool = setting(
        True,
        Section.CONVENIENCES,
        "Let a pod do some things that fail on Kubernetes, such as run a stored image that it "
        "cannot pull again.",
        restarts=Restart.NODES,
    )
    oom_kill: bool = setting(
        False,
        Section.CAPACITY,
        "On a node without cgroups, end a container as OOMKilled when it is found over its memory "
        "limit (default: only record a Warning).",
        check=_check_switch,
        restarts=Restart.NODES,
    )

    def exceptions_to_strict(self) -> list[str]:
        """Return the flags by which these settings differ from the preset."""
        return [
            f"--{name.replace('_', '-')}={str(getattr(self, name)).lower()}"
            for name, value in PRESET.items()
            if getattr(self, name) != value
        ]
