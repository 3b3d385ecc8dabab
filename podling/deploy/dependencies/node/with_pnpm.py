"""Installs a project's `node_modules` with pnpm."""

from pathlib import Path
from typing import Any, Final

from podling.deploy.dependencies.node.job import Job
from podling.deploy.dependencies.node_workspace import PNPM_SETTINGS

_STALE: Final = r"ERR_PNPM_\w*(OUTDATED|LOCKFILE_(CONFIG|MISSING|BREAKING))"
_SETTINGS: Final = {
    # The result must not share files with pnpm's store.
    "enable_global_virtual_store": "false",
    "package_import_method": "clone-or-copy",
    "virtual_store_dir": "node_modules/.pnpm",
    # These would hide which install scripts have run.
    "shell_emulator": "false",
    "side_effects_cache": "false",
    "strict_dep_builds": "false",
}


def install(job: Job) -> None:
    """Raises ValueError and OSError."""
    options = ["--frozen-lockfile" if job.lock else "--no-frozen-lockfile"]
    if not job.with_dev:
        options.append("--prod")
    if job.member:
        options += [f"--filter={{{job.member}}}...", "--filter={.}"]
    if not (job.root / PNPM_SETTINGS).exists():
        options.append("--ignore-workspace")  # The cache may lie in another project.
    if job.other_platform:
        options += ["--ignore-scripts", *_choose_platform(job)]
    job.run(["install", *options], _STALE, **job.tool.settings(_SETTINGS))


def _choose_platform(job: Job) -> list[str]:
    """Return the options for the platform. Versions without those get a setting instead."""

    def edit(package: Path, manifest: dict[str, Any]) -> None:
        if package == job.root:
            names = {at: [it] for at, it in job.other_platform.items()}
            manifest.setdefault("pnpm", {})["supportedArchitectures"] = names

    if job.tool.major > 10:
        return [f"--{at}={it}" for at, it in job.other_platform.items()]
    job.edit_manifests(edit)
    return []
