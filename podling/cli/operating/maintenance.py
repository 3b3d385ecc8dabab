"""The commands `podling install`, `uninstall`, `supervise` and `upgrade`."""

import contextlib
import os
import pwd
import re
import shlex
import subprocess
from pathlib import Path

import click

from podling import __version__
from podling.aiokit.files import durable_files
from podling.cli.shared.launching import local_cluster
from podling.cli.shared.options import directory
from podling.cli.shared.progress import say
from podling.cluster import ownership
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.layout import Layout
from podling.cluster.machines import membership
from podling.cluster.private_files import write_private
from podling.cluster.state import cluster_file
from podling.controlplane.store.machine import commands
from podling.launcher import keeper, other_hosts, outdated, shutdown_time, supervision
from podling.launcher.forking.process_lock import AlreadyRunning
from podling.launcher.local_cluster import LocalCluster
from podling.node.runtime.shim import protocol
from podling.operate.backups import restic_variables, schedule
from podling.operate.machines import diagnosis, upgrades

SYSTEMD_RUNS = Path("/run/systemd/system")
"""This directory exists if the machine was booted with systemd (sd_booted(3))."""
LINGERING = Path("/var/lib/systemd/linger")
"""This directory has a file for each user whose services start at boot."""
TIMEOUT = 300.0


@click.command()
@directory
@click.option(
    "--unit",
    default="podling",
    show_default=True,
    metavar="NAME",
    help="Name of the systemd service.",
)
@click.pass_obj
def install(layout: Layout, unit: str) -> None:
    """Install a systemd service that starts the cluster at boot and restarts its processes.

    Root gets a system service, and any other user a user service. Running processes and pods are
    restarted once, so that they belong to the service instead of your login session. The service
    keeps this shell's PATH, proxy variables, SSL_CERT_FILE and SSL_CERT_DIR.
    """
    cluster_file.load(layout.cluster_file)
    layout.check_owner()
    _check_may_control(layout)
    user = os.geteuid() != 0
    path = supervision.unit_directory(user=user) / f"{unit}.service"
    _check_unit(layout, unit, path)
    durable_files.make_folder(path.parent)
    supervision.save_private_environment(layout)
    _keep_restic_variables(layout)
    durable_files.write(path.resolve(), os.fsencode(supervision.unit(layout, user=user)), 0o644)
    click.echo(f"wrote {path}")
    if not SYSTEMD_RUNS.is_dir():
        command = shlex.join(supervision.command(layout, "supervise"))
        say(f"warning: systemd does not run here; have this started at boot instead: {command}")
        return
    systemctl = _systemctl(user=user)
    if user:
        _enable_linger()
    _run(*systemctl, "daemon-reload")
    _run(*systemctl, "enable", path.name)
    os.sync()  # systemd syncs neither the link that enables the unit nor the mark for lingering.
    launcher = local_cluster(layout)
    launcher.down(purge=False)
    _run(*systemctl, "restart", path.name)
    write_private(layout.service, shlex.join([*systemctl, "start", path.name]), durable=True)
    launcher.up(ClusterSpec(), TIMEOUT)
    click.echo(f"{path.name} runs, and starts at boot")
    if user and (advice := shutdown_time.advice()):
        say(f"warning: {advice}")


@click.command()
@directory
@click.pass_obj
def uninstall(layout: Layout) -> None:
    """Stop and remove the systemd service of `podling install`, and keep all data.

    This machine's processes and pods stop with the service. `podling up` starts them without it.
    """
    layout.check_owner()
    _check_may_control(layout)
    user = os.geteuid() != 0
    systemctl, units = _systemctl(user=user), supervision.units(layout, user=user)
    for path in units:
        if SYSTEMD_RUNS.is_dir():
            _run(*systemctl, "stop", path.name)
        supervision.remove_unit(path)
        click.echo(f"removed {path}")
    if ownership.is_cluster(layout.root):
        layout.service.unlink(missing_ok=True)
        layout.service_environment.unlink(missing_ok=True)
        durable_files.sync_folder(layout.root)
    if not units:
        click.echo(f"no service is installed for {layout.root}")
    elif not SYSTEMD_RUNS.is_dir():
        say("warning: systemd does not run here; remove what starts `podling supervise` at boot")
    else:
        _run(*systemctl, "daemon-reload")
        if user:
            say("if no other service of yours must start at boot, run: loginctl disable-linger")
        if layout.cluster_file.exists():
            click.echo(f"the data stays in {layout.root}; start the cluster with: podling up")


def _keep_restic_variables(layout: Layout) -> None:
    """A schedule without its own variables has had those of `podling up`, which a service lacks."""
    with contextlib.suppress(TypeError, ValueError):  # `podling status` names a damaged schedule.
        planned = schedule.load(layout)
        if planned and planned.restic and not layout.restic_variables.exists():
            restic_variables.save(layout, restic_variables.among(os.environ))


def _check_may_control(layout: Layout) -> None:
    """Without systemd, only files are written, and no process is stopped or started."""
    if SYSTEMD_RUNS.is_dir():
        other_hosts.check(layout)


def _systemctl(*, user: bool) -> list[str]:
    if not user:
        return ["systemctl"]
    # After `su` or `sudo -u` the variable is missing, or another user's.
    return ["env", f"XDG_RUNTIME_DIR=/run/user/{os.geteuid()}", "systemctl", "--user"]


def _check_unit(layout: Layout, name: str, path: Path) -> None:
    """Refuse an invalid unit name, or one that belongs to another cluster that still exists."""
    if not re.fullmatch(r"\w[\w.-]*", name, re.ASCII):
        raise click.ClickException(f"--unit takes letters, digits and dashes, not {name!r}")
    if path.exists() and not path.is_file():
        raise click.ClickException(f"{path.name} is masked: unmask it, or choose another --unit")
    if path.exists() and path.read_bytes().strip(b"\0"):  # A power cut may have emptied it.
        owner = supervision.cluster_of(path) or path
        if owner.exists() and not owner.samefile(layout.cluster_file):
            raise click.ClickException(f"{path} is not this cluster's: choose another --unit")


def _enable_linger() -> None:
    try:
        name = pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        raise click.ClickException("systemd runs no services for a user without a name") from None
    if not (LINGERING / name).exists() and subprocess.call(["loginctl", "enable-linger", name]):
        raise click.ClickException(
            f"your services would not start at boot: have root run `loginctl enable-linger {name}`,"
            " then repeat `podling install`"
        )


def _run(*command: str) -> None:
    say(shlex.join(command))
    if subprocess.call(command):
        name = click.get_current_context().info_name
        raise click.ClickException(f"that failed; repeat `podling {name}` once it works")


@click.command()
@directory
@click.option("--reload", is_flag=True, hidden=True, help="Replace the service's main process.")
@click.pass_obj
def supervise(layout: Layout, reload: bool) -> None:
    """Run in the foreground and restart any process that exits, until `podling down`."""
    cluster_file.load(layout.cluster_file)
    layout.create()
    if reload or keeper.is_wanted(layout):
        keeper.run(layout, supervision.command(layout, "supervise"), detach=reload)
    try:
        supervision.supervise(layout, say)
    except AlreadyRunning as error:
        raise click.ClickException(str(error)) from None


@click.command()
@directory
@click.option(
    "--plan",
    is_flag=True,
    help="Change nothing; show the order of the machines and what each restart would interrupt.",
)
@click.option(
    "--force",
    is_flag=True,
    help="Restart this machine even if the plan lists obstacles, such as the loss of the quorum.",
)
@click.option(
    "--certificates",
    is_flag=True,
    help="Keep the running version, and restart only to load renewed certificates.",
)
@click.pass_obj
def upgrade(layout: Layout, plan: bool, force: bool, certificates: bool) -> None:
    """Restart this machine's processes with the installed version of Podling.

    Pods keep running unless the new version cannot adopt them; --plan says so beforehand. If a
    process is older than the previous release, this changes nothing, and says what to restart.
    """
    launcher = local_cluster(layout)
    cluster = launcher.load()
    if not certificates:
        outdated.refuse_too_old(outdated.find(layout, cluster), cluster)
    if cluster.machine is None and not certificates:
        _upgrade_only_machine(launcher, plan=plan)
        return
    me = membership.entry(cluster)
    if certificates:
        launcher.restart(TIMEOUT, pods=False, new_code=False)
        click.echo(f"{me.name} runs with its new certificates")
        return
    release = upgrades.Release(__version__, protocol.VERSION)
    states = diagnosis.observe(layout, cluster)
    if not force:
        upgrades.check_running((each.machine, each.report) for each in states)
    if plan:
        _show(upgrades.plan(states, release))
        _show_cluster_version(diagnosis.cluster_version(states))
        return
    membership.check_not_removed(layout, me)
    step = upgrades.step(next(s for s in states if s.machine.uid == me.uid), states, release)
    if step.obstacles and not force:
        raise click.ClickException(f"{'; '.join(step.obstacles)}; see: podling upgrade --plan")
    say(f"restarting {me.name}: {'; '.join(step.effects) or 'the other replicas keep serving'}")
    supervision.renew(layout, say)
    if step.restarts_pods:
        launcher.restart(TIMEOUT, pods=True, new_code=True)
    else:
        launcher.upgrade(TIMEOUT)
    click.echo(f"{me.name} runs {__version__}")


def _upgrade_only_machine(launcher: LocalCluster, *, plan: bool) -> None:
    old = outdated.find(launcher.layout, launcher.load())
    if old.newer:
        raise click.ClickException(f"the cluster runs {old.newer}, a later version than this one")
    if not old:
        if not plan:
            supervision.renew(launcher.layout, say)
        click.echo(f"no process needs a restart to run {__version__}")
    elif plan:
        pods = "pods restart" if old.restarts_pods else "pods keep running"
        click.echo(f"from {old.version} to {__version__}: the API pauses, and {pods}")
    else:
        launcher.up(ClusterSpec(), TIMEOUT)
        click.echo(f"the cluster runs {__version__}")


def _show(steps: list[upgrades.Step]) -> None:
    if not steps:
        click.echo(f"every machine runs {__version__}, the version that is installed here")
        return
    click.echo(f"On each machine in this order, install {__version__} and run: podling upgrade")
    for number, step in enumerate(steps, 1):
        report = step.state.report
        click.echo(f"{number}. {step.state.machine.name} (now {report.version if report else '?'})")
        for line in (*step.effects, *(f"not yet: {each}" for each in step.obstacles)):
            click.echo(f"   {line}")


def _show_cluster_version(version: int) -> None:
    if version >= commands.VERSION:
        click.echo(f"the cluster version is {version}, and stays")
    elif version:
        click.echo(
            f"the cluster version is {version}; it becomes {commands.VERSION} by itself after the "
            "last replica, and older releases then cannot read the data"
        )
