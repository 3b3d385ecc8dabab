"""Translates the patches for containerd in a kind configuration. Pure."""

import re
import tomllib
from typing import Any

from podling.tools.kind import patches
from podling.tools.kind.plan import Plan, expect, text

KEY = "containerdConfigPatches"
TUNING = re.compile(
    r"(debug|metrics|timeouts|grpc|proxy_plugins)\..*|oom_score|root|state|.*\.(gc|bolt)\..*"
    r"|.*\.(snapshotter|discard_unpacked_layers|disable_snapshot_annotations|SystemdCgroup"
    r"|systemd_cgroup|sandbox_image|sandbox|max_concurrent_downloads|image_pull_\w+|enable_cdi"
    r"|use_local_image_pull|max_container_log_line_size|restrict_oom_score_adj|runc\.runtime_type"
    r"|disable_(apparmor|hugetlb_controller)|tolerate_missing_hugetlb_controller)"
)
NO_HOSTS_FILES = "nodes read no hosts.toml; give mirrors as registry.mirrors in a containerd patch"
NO_AUTHORITIES = "nodes trust the machine's authorities, or those in $SSL_CERT_FILE"
NO_LOGINS = "nodes have no registry logins; use imagePullSecrets or `kind load`"
LINE_DOTS_MAX = 500
"""The memory that tomllib needs grows with the square of a dotted key's length."""


def apply(plan: Plan, sources: Any) -> None:
    """Take the registry mirrors and the insecure registries from TOML patches."""
    for source in expect(sources, list, KEY):
        for path, value in _parse(expect(source, str, f"each of {KEY}")).items():
            name = ".".join(path)
            match path:
                case ("version",):
                    pass
                case (*_, "registry", "mirrors", registry, "endpoint"):
                    for url in expect(value, list, "endpoint"):
                        base = text(url).removesuffix("/").removesuffix("/v2")
                        plan.add("registry_mirror", f"{registry}={base}")
                case (*_, "registry", "configs", host, "tls", "insecure_skip_verify"):
                    plan.add("insecure_registry", host if value is True else "")
                case (*_, "registry", "configs", _, "tls", "ca_file"):
                    plan.warnings.append(f"ca_file has no effect: {NO_AUTHORITIES}")
                case (*_, "registry", "configs", _, "auth", _):
                    plan.warnings.append(f"auth has no effect: {NO_LOGINS}")
                case (*_, "registry", "config_path"):
                    plan.warnings.append(f"config_path has no effect: {NO_HOSTS_FILES}")
                case _ if TUNING.fullmatch(name):
                    plan.tuning.append(name)
                case _:
                    plan.refuse(f"{KEY}: {name}", "nodes have Podling's runtime, not containerd")


def _parse(source: str) -> patches.Leaves:
    too_deep = ValueError(f"a patch is nested more than {patches.DEPTH_MAX} levels deep")
    if any(line.count(".") > LINE_DOTS_MAX for line in source.split("\n")):
        raise too_deep
    try:
        return patches.leaves((), tomllib.loads(source))
    except RecursionError:
        raise too_deep from None
    except tomllib.TOMLDecodeError as error:
        raise ValueError(f"{KEY}: not valid TOML: {error}") from None
