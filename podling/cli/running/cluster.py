"""The commands `podling up` and `podling down`."""

import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from podling.aiokit.system import ids
from podling.aiokit.timing.clock import system_wall_clock
from podling.cli.running import size_options
from podling.cli.shared.launching import announce, local_cluster
from podling.cli.shared.options import directory
from podling.cli.shared.progress import say
from podling.cli.shared.sections import BriefCommand, SectionOption
from podling.cli.shared.setting_options import given_settings, setting_options, use_config_file
from podling.cli.shared.value_types import Timeout, UserPath, WholeDuration
from podling.cluster import real_nodes, reconfiguration
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.config import settings, substitute_settings
from podling.cluster.config.setting_rows import Section
from podling.cluster.errors import LauncherError
from podling.cluster.identity import user_kubeconfig
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.network import addresses
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.cluster.waiting import Deadline
from podling.launcher import new_addresses, outdated
from podling.launcher.forking import running_code
from podling.node.isolation_levels import LEVELS
from podling.operate.machines.administration import Administration

FILE = UserPath(exists=True, dir_okay=False, path_type=Path)
UNENCRYPTED = (
    "warning: pod traffic between machines is not encrypted. On a network that you do not trust, "
    "run `podling up --pod-encryption tls` before other machines join"
)
STAND_IN_DATA = (
    "warning: real images will replace the stand-ins as containers restart. They may be unable to "
    "read a database that a stand-in has written, so export its data first"
)


@click.command(cls=BriefCommand, sections=[section.value for section in Section])
@setting_options(*settings.ALL, for_up=True)
@click.option(
    "--config",
    cls=SectionOption,
    section=Section.COMMON.value,
    type=FILE,
    is_eager=True,
    expose_value=False,
    callback=use_config_file,
    help="YAML file of settings. Its keys are the names of the flags, such as `max-pods: 50`; "
    "flags on the command line take precedence. It cannot set --dir, --timeout, "
    "--yes, --require-isolation, --relocate, or the options for ACME and for restoring.",
)
@click.option(
    "--acme-email",
    cls=SectionOption,
    section=Section.NETWORK.value,
    metavar="ADDRESS",
    help="Let the whole cluster get certificates by ACME, with your own address as the "
    "contact. This accepts the authority's terms of service, and retries failed orders. '' turns "
    "it off (default: unchanged, and off at first).",
)
@click.option(
    "--acme-server",
    cls=SectionOption,
    section=Section.NETWORK.value,
    metavar="URL",
    help="Directory of the authority. The cluster also trusts $SSL_CERT_FILE for it (default: "
    "unchanged, and Let's Encrypt at first).",
)
@click.option(
    "--timeout",
    cls=SectionOption,
    section=Section.COMMON.value,
    type=Timeout(),
    default="2m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the cluster to become Ready.",
)
@click.option(
    "--yes",
    cls=SectionOption,
    section=Section.CAPACITY.value,
    is_flag=True,
    help="Shrink the cluster to --replicas and --nodes without asking. Otherwise, without a "
    "terminal, it keeps its size.",
)
@click.option(
    "--require-isolation",
    cls=SectionOption,
    section=Section.NETWORK.value,
    type=click.Choice(LEVELS),
    help="Fail before creating anything unless pods get at least this isolation level. Images "
    "need 'sandboxed' (default: accept any level).",
)
@click.option(
    "--relocate",
    cls=SectionOption,
    section=Section.NETWORK.value,
    is_flag=True,
    help="If another program or cluster has this cluster's loopback addresses, move it to free "
    "ones, with its objects and volumes. This also works with --restore.",
)
@click.option(
    "--restore",
    cls=SectionOption,
    section=Section.RESTORE.value,
    type=FILE,
    help="Create the cluster from a file that `podling backup` wrote. With --etcd-servers, its "
    "objects go into that etcd, which must not hold a cluster.",
)
@click.option(
    "--new-keys",
    cls=SectionOption,
    section=Section.RESTORE.value,
    is_flag=True,
    help="With --restore, generate new keys. Earlier certificates, ServiceAccount tokens and "
    "static tokens stop working; OIDC logins still work.",
)
@click.option(
    "--passphrase-file",
    cls=SectionOption,
    section=Section.RESTORE.value,
    type=FILE,
    help="With --restore, file whose first line decrypts the backup (default: ask on a terminal).",
)
@directory
@click.pass_context
def up(
    context: click.Context,
    /,
    timeout: float,
    require_isolation: str | None,
    restore: Path | None,
    new_keys: bool,
    passphrase_file: Path | None,
    relocate: bool = False,
    yes: bool = False,
    **options: Any,
) -> None:
    """Create or start a cluster, and wait until it is Ready.

    On an existing cluster, this starts the processes that are not running, and restarts those that
    run an earlier version of Podling. The cluster remembers its settings. You can change an option
    later if its help says "A change restarts". You can also change the --oidc-* options, by giving
    all of them again. Other settings are fixed at creation, unless their help says otherwise.

    Given other numbers of replicas or nodes, a cluster on one machine grows or shrinks while it
    serves. Shrinking asks first, unless you add --yes. The next `up` finishes an interrupted
    change.
    """
    layout: Layout = context.obj
    email, server = options.pop("acme_email", None), options.pop("acme_server", None)
    store_acme = _acme_change(email, server, is_first=not (restore or layout.cluster_file.exists()))
    given = given_settings(context, options)
    spec = ClusterSpec(**_defaults(layout, options, restores=restore is not None) | given)
    if spec.in_memory and (restore or given.get("replicas", 1) > 1):
        raise click.UsageError(f"--in-memory excludes {'--restore' if restore else '--replicas'}")
    _check_isolation(require_isolation, layout, spec)
    if restore is not None:
        from podling.cli.operating import backup

        context.invoke(
            backup.restore,
            path=restore,
            spec=spec,
            given=set(given),
            new_keys=new_keys,
            passphrase_file=passphrase_file,
            relocate=relocate,
        )
        _check_isolation(require_isolation, layout, spec)  # The backup decides the network.
    elif new_keys or passphrase_file:
        flag = "--new-keys" if new_keys else "--passphrase-file"
        raise click.UsageError(f"{flag} needs --restore FILE")
    is_new = True  # Until an `up` has succeeded, nobody has seen the machine's limits.
    size = {}
    if layout.cluster_file.exists():
        _prepare_existing(context, layout, given)
        is_new = not cluster_file.load(layout.cluster_file).established
        size = {} if restore else size_options.agreed(layout, given, yes=yes)
        if relocate:
            _relocate(layout, timeout)
    cluster = size_options.up(layout, spec, size, timeout)
    _forget_substitutes(layout, spec)
    store_acme(layout, cluster)
    if new_keys and layout.encryption.exists():
        from podling.cli.operating import encryption

        context.invoke(encryption.replace_restored_key)
    if restore is not None:
        context.invoke(backup.name_missing_data)
    announce(layout, cluster, is_new=is_new)
    if cluster.nodes:
        say("to run a folder with a compose file or a Procfile: podling deploy DIR")
    if spec.advertise and cluster.machine and len(roster.load(layout).machines) == 1:
        _invite_machines(layout, cluster)


def _defaults(layout: Layout, options: dict[str, Any], *, restores: bool) -> dict[str, Any]:
    if not (real_nodes.are_possible() or options["in_memory"] or layout.cluster_file.exists()):
        return {"nodes": 0} if restores else {"nodes": 0, "hollow_nodes": ClusterSpec().nodes}
    return dict(settings.DEFAULTS_WITH_ADVERTISE) if options["advertise"] else {}


def _invite_machines(layout: Layout, cluster: Cluster) -> None:
    click.echo("to add up to two more machines, run this on each within an hour:")
    click.echo(f"  {Administration(layout, system_wall_clock, say).join_command(uses=2)}")
    if cluster.uses_vxlan:
        say(UNENCRYPTED)


def _acme_change(
    email: str | None, server: str | None, *, is_first: bool
) -> Callable[[Layout, Cluster], None]:
    """Check the options before anything starts, and return what stores them in the cluster."""
    if email is None and server is None:
        return lambda _layout, _cluster: None
    if email and not re.fullmatch(r"[^\s@,]+@[^\s@,]+\.[^\s@,]+", email):
        raise click.UsageError("--acme-email must be one address, of the form NAME@DOMAIN")
    if server and not re.fullmatch(r"https://[^\s/]+\S*", server):
        raise click.UsageError("--acme-server must be a URL that begins with https://")
    from podling.kube.objects import acme
    from podling.launcher import acme_settings

    if email and is_first:  # Otherwise only the cluster knows its authority and its address.
        acme_settings.check_contact(email, server or acme.LETS_ENCRYPT)
    file = os.environ.get("SSL_CERT_FILE")
    trusted = acme_settings.read_authorities(file) if server and file else ""
    return lambda layout, cluster: say(acme_settings.store(layout, cluster, email, server, trusted))


def _forget_substitutes(layout: Layout, spec: ClusterSpec) -> None:
    """A user who asks for fitting substitutes also ends the exceptions for names that have run."""
    if spec.substitutes == substitute_settings.FITTING:
        layout.substitute_log.unlink(missing_ok=True)


def _check_isolation(level: str | None, layout: Layout, spec: ClusterSpec) -> None:
    if level:
        real_nodes.require("--require-isolation")
        from podling.operate import required_isolation

        required_isolation.check(level, layout, spec)


def _relocate(layout: Layout, timeout: float) -> None:
    """Move the cluster if it is down and its addresses are taken."""
    launcher = local_cluster(layout)
    with launcher.one_at_a_time(Deadline(timeout, say)):
        new_addresses.adopt(layout, say)
        if not launcher.running() and addresses.is_taken(launcher.load()):
            from podling.operate.backups import relocation

            relocation.relocate(layout, ids.system_rng(), say)


def _prepare_existing(context: click.Context, layout: Layout, given: dict[str, Any]) -> None:
    """Warn before anything can fail, and upgrade a machine that runs an earlier version."""
    layout.check_owner()
    cluster = cluster_file.load(layout.cluster_file)
    if not cluster.in_memory and (cluster.nodes or given.get("nodes") or given.get("max_nodes")):
        real_nodes.require("a cluster with real nodes")
    for warning in reconfiguration.ignored(layout, cluster, given):
        say(warning)
    wanted = given.get("stand_ins", settings.STAND_INS_NEVER if given.get("strict") else None)
    was_first = cluster.stand_ins == settings.STAND_INS_FIRST and os.geteuid()
    is_change = wanted not in (None, cluster.stand_ins)
    if is_change and (was_first or wanted == settings.STAND_INS_NEVER):
        say(STAND_IN_DATA)
    old = outdated.find(layout, cluster)
    outdated.refuse_too_old(old, cluster)
    if old.newer:
        say(f"warning: the cluster runs Podling {old.newer}, which is later than this command")
    if old and cluster.machine is not None:
        from podling.cli.operating import maintenance

        say(f"this machine runs {old.code}, and needs a restart")
        try:
            context.invoke(maintenance.upgrade)
        except click.ClickException as refusal:
            say(f"warning: the machine keeps that version for now: {refusal.message}")
    elif cluster.machine and not running_code.was_installed(layout, cluster_file.AGENT):
        # Only a start with a new version asks, or one old machine could keep the others down.
        _check_other_machines(layout)


def _check_other_machines(layout: Layout) -> None:
    from podling.cluster.machines import machine_reports
    from podling.operate.machines import upgrades

    try:
        reports = machine_reports.collect(layout)
    except LauncherError, OSError:  # `up` makes missing credentials, or says what is damaged.
        return
    upgrades.check_running(reports)


@click.command()
@directory
@click.option(
    "--purge",
    is_flag=True,
    help="Also remove the cluster's data, certificates and logs, and its merged kubeconfig "
    "context.",
)
@click.option("--keep-volumes", is_flag=True, help="With --purge, keep PersistentVolume data.")
@click.option(
    "--grace-period",
    type=WholeDuration(0),
    metavar="DURATION",
    help="Time limit for each pod to stop; 0 kills at once (default: its own grace period).",
)
@click.pass_obj
def down(layout: Layout, purge: bool, keep_volumes: bool, grace_period: int | None) -> None:
    """Stop every process of the cluster. Its objects are kept for the next `up`.

    Only a cluster from `up --in-memory` starts empty again.

    Pods are stopped first, as when they are deleted: with their preStop hooks and grace periods,
    and sidecars last. --purge does not wait for that, unless --keep-volumes or --grace-period is
    given.

    One of several machines then waits for up to a minute to complete the copies of its volumes.
    """
    if keep_volumes and not purge:
        say("warning: --keep-volumes has no effect without --purge, because all data is kept")
    launcher = local_cluster(layout)
    found = launcher.down(purge=purge, keep_volumes=keep_volumes, grace_period=grace_period)
    if purge:
        _remove_merged_contexts(layout)
    click.echo("the cluster is down" if found else f"there is no cluster in {layout.root}")


def _remove_merged_contexts(layout: Layout) -> None:
    for path in user_kubeconfig.search_path(layout, os.environ):
        try:
            for name in user_kubeconfig.remove(layout, path):
                say(f"removed the context {name} from {path}")
        except (LauncherError, OSError) as error:
            say(f"warning: cannot remove the cluster's context, if there is one: {error}")
