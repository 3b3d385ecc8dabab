"""Installs a project's `node_modules` with Yarn 1, or with its successors, which differ greatly."""

import json
import re
from typing import Final

from podling.deploy.dependencies.node.choice import YARN_SETTINGS
from podling.deploy.dependencies.node.job import Job
from podling.deploy.dependencies.node_workspace import (
    DEVELOPMENT,
    MANIFEST,
    PRODUCTION,
    declared,
    read_json,
    read_text,
    read_yaml,
)
from podling.node import user_home

_STALE: Final = r"lockfile needs to be updated|YN0028"
_BUILT: Final = re.compile(r"YN000[78]: \W*?(@?\w[^@\s]*)@")


def install_classic(job: Job) -> bool:
    """Return whether the install scripts have run. Raises ValueError and OSError."""
    # Yarn would compare `engines` with this machine's Node.js, not with the cluster's.
    options = ["--non-interactive", "--ignore-engines"]
    options.append(f"--production={json.dumps(not job.with_dev)}")
    # Two installations at once would corrupt Yarn's cache.
    options += ["--mutex", f"file:{user_home.cache() / 'yarn-mutex'}"]
    if job.lock:
        _check_members(job)
        options.append("--frozen-lockfile")
    if job.other_platform:
        options += ["--ignore-scripts", "--ignore-platform"]
    return "Ignored scripts" not in job.run(["install", "--disable-pnp", *options], _STALE)


def install_modern(job: Job) -> set[str]:
    """Return the names of the packages whose scripts have run. Raises ValueError and OSError."""
    (job.root / "yarn.lock").touch()
    if job.other_platform:
        settings = read_yaml(job.root / YARN_SETTINGS)
        settings["supportedArchitectures"] = {at: [it] for at, it in job.other_platform.items()}
        (job.root / YARN_SETTINGS).write_text(json.dumps(settings))
    unbuilt = ["--mode=skip-build" if job.tool.major > 2 else "--skip-builds"]
    variables = {"YARN_ENABLE_IMMUTABLE_INSTALLS": "0"}
    if job.tool.major > 2:
        variables["YARN_NM_MODE"] = "classic"  # The others share files with Yarn's cache.
    if job.lock:
        # Only the lock must stay: a project with Plug'n'Play may list files that now go away.
        arguments = ["install", "--immutable", *unbuilt]
        job.run(arguments, _STALE, YARN_IMMUTABLE_PATTERNS="yarn.lock", **variables)
    if not job.with_dev:
        # `workspaces focus` does the same, but is a plugin before version 4.
        job.edit_manifests(lambda _, manifest: manifest.pop(DEVELOPMENT, None))
    options = unbuilt if job.other_platform else ["--inline-builds"]
    output = job.run(["install", *options], _STALE, **variables)
    return {*_BUILT.findall(output)}


def _check_members(job: Job) -> None:
    """Refuse a lock that lacks a member's dependency. Yarn 1 checks only those of the root."""
    headings = re.findall(r"(?m)^([^\s#].*):\s*$", read_text(job.root / job.lock))
    locked = {it.strip('" ') for each in headings for it in each.split(",")}
    manifests = [read_json(each / MANIFEST) for each in job.packages]
    own = {each.get("name") for each in manifests}
    for manifest in manifests[1:]:
        for name, wanted in declared(manifest, DEVELOPMENT, *PRODUCTION).items():
            is_local = name in own or wanted.startswith(("file:", "link:", "."))
            if not is_local and f"{name}@{wanted}" not in locked:
                raise ValueError(job.stale_message)
