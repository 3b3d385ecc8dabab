"""Installs a project's `node_modules` with npm."""

from typing import Final

from podling.deploy.dependencies.node.job import Job

_STALE: Final = r"in sync|Missing: .* from lock file|npm (error|ERR!) .*\bnpm help ci\b"


def install(job: Job) -> None:
    """Raises ValueError and OSError."""
    options = ["--include=dev" if job.with_dev else "--omit=dev", "--no-audit", "--no-fund"]
    if job.member:
        options += [f"--workspace={job.member}", "--include-workspace-root"]
    if job.other_platform:
        options += ["--ignore-scripts", *(f"--{at}={it}" for at, it in job.other_platform.items())]
    job.run(["ci" if job.lock else "install", *options], _STALE)
