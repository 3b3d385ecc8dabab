"""The command `podling kubeconfig`."""

import os
import shlex

import click
import yaml

from podling.aiokit.timing.clock import system_wall_clock
from podling.cli.shared.options import directory
from podling.cli.shared.value_types import WholeDuration
from podling.cluster.identity import credentials, kubeconfigs, user_kubeconfig
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.state import cluster_file
from podling.operate.machines.administration import check_administers

DAYS = 90


@click.command()
@directory
@click.option(
    "--merge",
    is_flag=True,
    help="Instead of printing, add a context to your own kubeconfig ($KUBECONFIG, or "
    "~/.kube/config). `podling down --purge` removes it again.",
)
@click.option(
    "--name",
    metavar="NAME",
    help="Name of the merged context (default: derived from --dir, such as podling for "
    "~/.podling and podling-test for ~/test).",
)
@click.option(
    "--project",
    metavar="NAME",
    help="Print a kubeconfig that can only deploy and operate this project "
    "(default: an administrator's).",
)
@click.option("--user", metavar="NAME", help="The project's user, such as ci (no default).")
@click.option(
    "--ttl",
    type=WholeDuration(least=600, most=1 << 32),
    help=f"How long a project's kubeconfig is valid, at least 10m (default: {DAYS}d).",
)
@click.option(
    "--read-only", is_flag=True, help="Give the project's user only its status and its logs."
)
@click.option(
    "--without-isolation",
    is_flag=True,
    help="Make it even if pods have no namespaces, so that its user can take the cluster over.",
)
@click.option(
    "--revoke", "action", flag_value="revoke", help="End all kubeconfigs of that project's user."
)
@click.option(
    "--list", "action", flag_value="list", help="List the users of all projects, or of one."
)
@click.pass_obj
def kubeconfig(  # noqa: PLR0913 - one for each option
    layout: Layout,
    merge: bool,
    name: str | None,
    project: str | None,
    user: str | None,
    ttl: int | None,
    read_only: bool,
    without_isolation: bool,
    action: str | None,
) -> None:
    """Print a kubeconfig for an administrator, or for one project.

    The printed kubeconfig contains its credentials and has a context for each replica, so it also
    works on other machines that can reach the replicas.
    """
    if name is not None and not merge:
        raise click.UsageError("--name needs --merge")
    lists, revoke = action == "list", action == "revoke"
    has_terms = ttl is not None or without_isolation or read_only
    is_of_user = not lists and (has_terms or revoke or (project, user) != (None, None))
    if merge and (lists or is_of_user):
        raise click.UsageError("--merge is only for an administrator's kubeconfig")
    if lists and (has_terms or user is not None):
        raise click.UsageError("--list takes only --project")
    if revoke and has_terms:
        raise click.UsageError("--revoke takes only --project and --user")
    if is_of_user and not (project and user):
        raise click.UsageError("a project's user needs both --project and --user")
    cluster = cluster_file.load(layout.cluster_file)
    check_administers(layout, cluster)
    if lists or is_of_user:
        from podling.cli.running import project_users  # The API's client is slow to import.
        from podling.deploy.users.rights import ProjectUser, Terms

        if not (project and user):
            project_users.show(layout, project)
        elif revoke:
            project_users.revoke(layout, project, user)
        else:
            terms = Terms(ttl or DAYS * 86400, read_only or not without_isolation, read_only)
            project_users.grant(layout, cluster, ProjectUser(project, user), terms)
        return
    if merge:
        _merge(layout, cluster.api_url, name or _default_name(layout))
        return
    signer = credentials.authority(layout, cluster, system_wall_clock)
    replicas = [cluster.reachable(each) for each in roster.all_replicas(layout, cluster)]
    content = credentials.portable_kubeconfig(signer, replicas)
    click.echo(yaml.safe_dump(content), nl=False)


def _default_name(layout: Layout) -> str:
    name = layout.root.name.lstrip(".")
    return name if name.startswith("podling") else f"podling-{name}"


def _merge(layout: Layout, server: str, name: str) -> None:
    path = user_kubeconfig.target(layout, os.environ)
    kubeconfigs.ensure_key(layout)  # An earlier release may have started the cluster.
    is_current = user_kubeconfig.merge(layout, server, path, name)
    click.echo(f"added the context {name} to {path}")
    if not is_current:
        click.echo(f"  kubectl config use-context {shlex.quote(name)}")
