"""Writes the steps that take a project's data to another major version of PostgreSQL. Pure."""

import re
import shlex
from collections.abc import Callable, Iterator
from typing import Final

from podling.deploy import model, own_objects
from podling.deploy.live import Live
from podling.deploy.releases.release import Release
from podling.deploy.rollouts.databases import Server
from podling.kube import kinds
from podling.kube.objects.database_roles import OWN_NAME

VERSIONED_FOLDERS: Final = 18
"""The version from which the image wants its volume one folder higher."""


def lines(
    live: Live, release: Release, server: Server, version: str, command: Callable[..., str]
) -> Iterator[str]:
    """`command` is `Target.command`."""

    def project(verb: str, *words: str) -> str:
        return command("project", verb, live.project, *words)

    variables, name = release.settings.values(server.name), server.name

    def run(program: str) -> str:
        return project("run", name, "--", *program.split())

    clients = {
        each: it["spec"]["replicas"]
        for each, it in live.own(kinds.DEPLOYMENT).items()
        if it["spec"]["replicas"] and each != name
        if not model.is_database_image(own_objects.container(it)["image"])
    }
    stopped = [f"{each}=0" for each in clients]
    dump, path = (
        f"{live.project}-{name}.sql",
        own_objects.claim_paths(server.workload)[server.claim],
    )
    if float(version) >= VERSIONED_FOLDERS and "PGDATA" not in variables:
        path = "/var/lib/postgresql"
    yield f"To upgrade {name}, first stop its clients and dump its data:"
    if clients:
        yield f"  {project('scale', *stopped)}"
    yield f"  {run('pg_dumpall --clean --if-exists')} >{dump}"
    yield (
        f"Give {name} a new volume, such as {server.claim}-{version}:{path}, and repeat this deploy"
        + "".join(f"{' with' * (not at)} --scale {it}" for at, it in enumerate(stopped))
        + ". Then load the data:"
    )
    load = run("psql -q -v ON_ERROR_STOP=1 -d postgres")
    yield f"  grep -aEv {shlex.quote(_existing_roles(variables))} {dump} | {load}"
    if clients:
        yield f"  {project('scale', *(f'{each}={count}' for each, count in clients.items()))}"
    yield f"The volume {server.claim} stays as it is, until you delete its claim."


def _existing_roles(variables: dict[str, str]) -> str:
    """Return the pattern of the dump's lines for the roles that the new server has already."""
    user = re.sub(r"[^\w-]", ".", variables.get("POSTGRES_USER") or "postgres")
    return f'^(DROP|CREATE|ALTER) ROLE (IF EXISTS )?"?({user}|{OWN_NAME})"?(;| WITH )'
