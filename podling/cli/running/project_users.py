"""Creates, revokes and lists project users for `podling kubeconfig`."""

import asyncio
from collections.abc import Awaitable, Callable

import click
import yaml

from podling import __version__
from podling.aiokit.timing.clock import system_wall_clock
from podling.cli.shared import tables
from podling.cluster.errors import LauncherError
from podling.cluster.identity import kubeconfigs
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.state.cluster_file import Cluster
from podling.deploy.users import accounts, rights
from podling.deploy.users.rights import ProjectUser, Terms
from podling.kube.client import kubeconfig
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import meta, timestamps
from podling.kube.objects.errors import ApiError
from podling.operate.machines import diagnosis, upgrades


def grant(layout: Layout, cluster: Cluster, user: ProjectUser, terms: Terms) -> None:
    project, name = user
    if cluster.machine:
        states = diagnosis.observe(layout, cluster)
        upgrades.check_finished(((each.machine, each.report) for each in states), __version__)
    replicas = map(cluster.reachable, roster.all_replicas(layout, cluster))
    # The names of contexts must differ between projects, whose files kubectl may merge.
    servers = {
        f"{project}-{each.name}" if number else project: each.api_url
        for number, each in enumerate(replicas)
    }
    token, expiry = _connected(layout, lambda client: accounts.grant(client, user, terms))
    access = kubeconfigs.Access.with_token(layout.certificate("ca").read_bytes(), token)
    suffix = rights.READ_ONLY_SUFFIX if terms.is_read_only else ""
    content = kubeconfigs.content(servers, access, user.account + suffix, project)
    click.echo(yaml.safe_dump(content), nl=False)
    right = "read the status and the logs of" if terms.is_read_only else "deploy"
    _say(f"{name} can {right} {project} until {expiry}; to end that sooner, add --revoke")
    if not terms.needs_isolation:
        _say(f"warning: where pods have no namespaces, {name} can take the cluster over")
    elif not (cluster.has_private_network or terms.is_read_only):
        _say(
            f"warning: pods share the machine's network, so a malicious program of {name} may get "
            "past NetworkPolicies, and reach the machine's own servers"
        )
    if cluster.machine is None:
        _say(
            "note: this is a cluster of one machine, so other machines cannot reach the API "
            "server in this kubeconfig"
        )


def revoke(layout: Layout, project: str, name: str) -> None:
    _connected(layout, lambda client: accounts.revoke(client, ProjectUser(project, name)))
    click.echo(f"revoked all kubeconfigs of {name} for {project}; what they deployed keeps running")


def show(layout: Layout, project: str | None) -> None:
    now = timestamps.format_time(system_wall_clock())
    rows = []
    for user, account in sorted(_connected(layout, accounts.listed).items()):
        expiry = meta.annotations(account).get(rights.EXPIRES, "")
        remarks = " (expired)" * (expiry <= now) + " (read-only)" * rights.is_read_only(account)
        if project in (None, user.project):
            rows.append((*user, expiry + remarks))
    if rows:
        click.echo("\n".join(tables.aligned([("PROJECT", "USER", "EXPIRES"), *rows])))
    else:
        _say("there are no users; add one with: podling kubeconfig --project NAME --user NAME")


def _say(text: str) -> None:
    click.echo(text, err=True)


def _connected[T](layout: Layout, work: Callable[[Client], Awaitable[T]]) -> T:
    async def run() -> T:
        transport = kubeconfig.transport(kubeconfig.load(layout.kubeconfig))
        try:
            return await work(Client(transport, user_agent="podling"))
        finally:
            await transport.close()

    try:
        return asyncio.run(run())
    except (ApiError, kubeconfig.KubeconfigError) as error:
        raise LauncherError(str(error)) from None
    except TransportError as error:
        text = f"the cluster does not respond ({error}); start it with: podling up"
        raise LauncherError(text) from None
