"""The command `podling status`."""

import dataclasses
import json
from collections.abc import Iterator
from typing import Any, NamedTuple

import click

import podling
from podling.aiokit.timing import durations
from podling.aiokit.timing.clock import system_wall_clock
from podling.cli.running.status_whole import Whole, of_one_machine
from podling.cli.shared import findings
from podling.cli.shared.launching import local_cluster
from podling.cli.shared.options import directory, output_format
from podling.cli.shared.other_hosts import shares_network
from podling.cli.shared.tables import aligned
from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.config import optional_parts
from podling.cluster.errors import LauncherError
from podling.cluster.identity import secret_keys, shared_keys
from podling.cluster.layout import Layout
from podling.cluster.network import pod_paths
from podling.cluster.state import clock_file, cluster_file
from podling.cluster.state.cluster_file import HOLLOW_NODES, Cluster
from podling.diagnosis.problems import NOT_CHECKED as UNCHECKED
from podling.diagnosis.problems import Problem, Trouble
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.launcher import other_hosts, strays
from podling.launcher.chaos import api_rules
from podling.launcher.checks import (
    applications,
    expiring_certificates,
    health,
    machine_limits,
    missing_cel,
    port_status,
    stored_images,
    stores,
    stuck_objects,
    troubled_pods,
)
from podling.launcher.fault_board import FaultBoard
from podling.launcher.forking import host_status
from podling.launcher.forking.preloading import fast_imports
from podling.launcher.status import (
    ASK_SECONDS,
    ClusterStatus,
    observe,
    through_serving_replica,
    unobserved,
    without_pids,
)
from podling.operate.alerts import check_results
from podling.operate.backups import schedule
from podling.traffic.ports.full_ports import FullPorts

ALL_AS_TEXT = "all"
"""The output that is text with every finding."""
NOT_CHECKED = (
    "most checks were not made, because the cluster's fork server cannot be reached from here"
)


class Examined(NamedTuple):
    """The results of all checks: for people, for programs, and for alerts."""

    text: str
    content: dict[str, Any]
    alerts: check_results.CheckResult


@click.command()
@directory
@output_format
@click.option(
    "--check",
    type=click.Choice(["cluster", "all"]),
    is_flag=False,
    flag_value="cluster",
    help="Exit with status 1 if something is wrong with the cluster itself, or with 'all', for "
    "any cause of an alert (default: no check).",
)
@click.option("--all", "shows_all", is_flag=True, help="Show all findings about applications.")
@click.pass_obj
def status(layout: Layout, output: str, check: str | None, shows_all: bool) -> None:
    """Show what is wrong with the cluster or an application.

    Each problem comes with its remedy.
    """
    output = ALL_AS_TEXT if shows_all and output == "text" else output
    strays.check_none(layout)
    found = other_hosts.find(layout)
    text, content = _of_other_host(layout, found, output) if found else of_this_host(layout, output)
    click.echo(json.dumps(content, indent=2) if output == "json" else text)
    if check and content["problems"]:
        raise click.exceptions.Exit(1)
    if check == "all" and (causes := sorted({each["cause"] for each in content["alerts"]})):
        raise click.ClickException(f"there are causes for alerts: {', '.join(causes)}")


def _of_other_host(
    layout: Layout, found: other_hosts.Elsewhere, output: str
) -> tuple[str, dict[str, Any]]:
    """Report without PIDs, which mean nothing here. What was not checked counts as a problem."""
    cluster, where = cluster_file.load(layout.cluster_file), str(found)
    is_near = found.host is None or found.host.is_this_kernel
    is_reachable = shares_network(layout, found) or (is_near and _responds(layout, cluster))
    if is_reachable and (report := host_status.ask(layout, output)):
        text, content = report
        content |= {"directory": str(layout.root), "runs_elsewhere": found.place}
        if "findings" not in content:
            content |= findings.fields(applications.not_checked(where))
        return f"{where}\n\n{text}", {"alerts": [UNCHECKED._asdict()]} | content
    seen = without_pids(observe(layout)) if is_reachable else unobserved(layout, cluster)
    problems = []
    if is_reachable:
        problems = [f"{each.name} does not serve" for each in seen.replicas if not each.serves]
        problems += [f"{each.name} is not Ready" for each in seen.nodes if each.ready != "True"]
        problems += map(health.in_force, FaultBoard(layout).in_force())
        problems.append(NOT_CHECKED)
    problems.append(where)
    content = seen.to_json() | _entrances(cluster)[0] | _strictness(cluster)
    content |= {"clock_offset_seconds": 0.0, "moved_ports": [], "expiring_certificates": []}
    content |= (
        {"machines": [], "cluster_version": "", "volume_concerns": []} if cluster.machine else {}
    )
    content |= {"version": podling.__version__, "problems": problems, "not_checked": [where]}
    content |= {"limits": machine_limits.limits(None), "runs_elsewhere": found.place}
    content |= {"stores": {}, "notes": [], "alerts": [UNCHECKED._asdict()]}
    content |= {"full_ports": [], **findings.fields(applications.not_checked(where))}
    return "\n".join([_text(seen), "", *problems] if is_reachable else problems), content


def _responds(layout: Layout, cluster: Cluster) -> bool:
    """Return whether a route leads to the API from this network namespace."""
    try:
        ApiProbe.of(layout).get(cluster.api_address, cluster.api_port, "/version", ASK_SECONDS)
    except ProbeError, LauncherError, OSError:
        return False
    return True


def _strictness(cluster: Cluster) -> dict[str, Any]:
    exceptions = cluster.exceptions_to_strict() if cluster.strict else []
    return {"strict": cluster.strict, "strict_exceptions": exceptions}


def of_this_host(
    layout: Layout, output: str, *, shows_pids: bool = True
) -> tuple[str, dict[str, Any]]:
    return examine(layout, output, shows_pids=shows_pids)[:2]


def examine(layout: Layout, output: str = "json", *, shows_pids: bool = True) -> Examined:
    """Make all checks, and print nothing."""
    cluster = cluster_file.load(layout.cluster_file)
    seen = _observe(layout, cluster)
    host = health.observe(layout, cluster)
    paths = pod_paths.observe(layout, cluster)
    problems = list(_of_this_machine(layout, cluster, seen, host, paths))
    fields, entrances = _entrances(cluster)
    shown = seen if shows_pids else without_pids(seen)
    content, lines = shown.to_json() | fields, [_text(shown), "", *entrances]
    content |= _strictness(cluster) | {"runs_elsewhere": ""}
    content["clock_offset_seconds"] = offset = _clock_offset(layout, cluster)
    lines += _modes(cluster, offset)
    whole = _whole(layout, cluster, seen, host)
    direct = through_serving_replica(cluster, seen.replicas)
    problems += (*whole.problems, *missing_cel.problems(layout, direct, whole.without_cel))
    lines += whole.lines
    notes = [*stores.notes(whole.stores), *whole.notes, *schedule.notes(layout)]
    notes += missing_cel.notes(whole.without_cel)
    content |= whole.fields | {"notes": notes}
    content["stores"] = {name: dataclasses.asdict(each) for name, each in whole.stores.items()}
    full = {*FullPorts(layout.full_ports).recent(), *whole.full_ports}
    # These are not problems, or any client could fail the check that a watchdog relies on.
    content |= {"full_ports": sorted(full), "moved_ports": [], "expiring_certificates": []}
    diagnosed = applications.not_checked(_without_api(cluster))
    notices: list[str] = []
    if any(replica.serves for replica in seen.replicas):
        fields, notices = _notices(layout, cluster, system_wall_clock() + offset)
        content |= fields
        lines += notices
        problems += stuck_objects.problems(layout, direct, system_wall_clock() + offset)
        lines += troubled_pods.notes(layout, direct) if output != "json" else []
        diagnosed = applications.examine(layout, direct, system_wall_clock() + offset)
        # Another container may have the directory at another path.
        diagnosed = applications.aimed_at(layout, diagnosed) if shows_pids else diagnosed
    problems += _faults_in_api(layout, seen)
    abilities = machine_limits.of_nodes(layout, cluster)
    problems += machine_limits.problems(abilities)
    notes += (*diagnosed.notes, *machine_limits.notes(abilities))
    here = cluster.machine.name if cluster.machine else ""
    content["not_checked"] = not_checked = [paths.not_checked] if paths.not_checked else []
    warnings = *notes, *notices, *whole.warnings, *(Problem.of(UNCHECKED, e) for e in not_checked)
    alerts = check_results.summarize(problems, warnings, diagnosed, whole.concerns, here)
    content |= {
        "alerts": [each._asdict() for each in sorted(alerts.troubles)],
        "version": podling.__version__,
        "problems": problems,
        "limits": machine_limits.limits(abilities),
        **findings.fields(diagnosed),
    }
    lines += findings.lines(diagnosed, shows_all=output == ALL_AS_TEXT)
    well = _all_is_well(len(diagnosed.findings), has_full_ports=bool(full)) + whole.resilience
    lines += [*machine_limits.remind(abilities), *sorted(full)[: stuck_objects.LISTED_MAX]]
    lines += [*notes, *health.notes(host), *not_checked, *(problems or [well])]
    return Examined("\n".join(lines), content, alerts)


def _observe(layout: Layout, cluster: Cluster) -> ClusterStatus:
    try:
        return observe(layout)
    except OSError as error:  # Without the CA's certificate, nobody can be asked.
        if lost := "\n".join(shared_keys.problems(layout, cluster)):
            raise LauncherError(lost) from error
        raise


def _without_api(cluster: Cluster) -> str:
    if not cluster.replicas:
        return "this machine has no replica, so run `podling status` on one that has"
    return "this machine's replica does not serve" if cluster.machine else "no replica serves"


def _modes(cluster: Cluster, clock_offset: float) -> Iterator[str]:
    if cluster.strict:
        exceptions = cluster.exceptions_to_strict()
        but = f", except for {' '.join(exceptions)}" if exceptions else ""
        yield from (f"the cluster is strict{but}", "")
    if clock_offset:
        yield from (f"the cluster's clock is {durations.show(clock_offset)} ahead of real time", "")


def _all_is_well(found: int, *, has_full_ports: bool) -> str:
    """Return the last line. Programs look for its first three words."""
    exceptions = ["the connections that were reset"] if has_full_ports else []
    if found:
        exceptions.append(f"the {found} finding{'s' * (found > 1)} about applications")
    but = f" with the cluster itself, but see {' and '.join(exceptions)}" if exceptions else ""
    return f"nothing is wrong{but}"


def _of_this_machine(
    layout: Layout,
    cluster: Cluster,
    seen: ClusterStatus,
    host: health.Host,
    paths: pod_paths.PodPaths,
) -> Iterator[str]:
    """Yield the problems that this machine can have, whether or not there are others."""
    yield from health.host_problems(host, seen.directory)
    yield from filter(None, [paths.problem, secret_keys.problem(layout)])
    yield from shared_keys.problems(layout, cluster)
    yield from stored_images.problems(layout)


def _whole(layout: Layout, cluster: Cluster, seen: ClusterStatus, host: health.Host) -> Whole:
    if not cluster.machine:
        return of_one_machine(layout, cluster, seen, host)
    with fast_imports("status-machines"):
        from podling.cli.running import status_machines

    return status_machines.examine(layout, cluster, seen, host)


def _faults_in_api(layout: Layout, seen: ClusterStatus) -> Iterator[str]:
    serving = [replica.serves for replica in seen.replicas]
    yield from health.drill_problems(layout, api_serves=any(serving))
    if all(serving):  # Otherwise this takes seconds.
        yield from map(health.in_force, api_rules.in_force(local_cluster(layout), ()))


def _entrances(cluster: Cluster) -> tuple[dict[str, object], list[str]]:
    """Return the JSON fields and the lines that say where the user reaches workloads."""
    content: dict[str, object] = {}
    lines: list[str] = []
    if optional_parts.INGRESS not in optional_parts.parse(cluster.disable) and cluster.nodes:
        http, https = cluster.local_ingress_ports
        urls = content["ingress_urls"] = [f"http://localhost:{http}", f"https://localhost:{https}"]
        lines += [f"Ingresses at {' and '.join(urls)}, also as NAME.localhost", ""]
    if cluster.rootless_network and cluster.nodes:
        forwarded = {node.name: cluster.forwarded_address(node.address) for node in cluster.nodes}
        content["node_port_addresses"] = forwarded
        at = ", ".join(forwarded.values())
        lines += [f"NodePorts at {at}; reach {cluster.network} with: podling unshare COMMAND", ""]
    return content, lines


def _notices(layout: Layout, cluster: Cluster, now: float) -> tuple[dict[str, object], list[str]]:
    """Return the JSON fields and the lines about moved ports and expiring certificates."""
    moved = port_status.moved(layout, cluster)
    expiring = expiring_certificates.find(layout, cluster, now)
    content: dict[str, object] = {
        "moved_ports": list(map(dataclasses.asdict, moved)),
        "expiring_certificates": [each._asdict() for each in expiring],
    }
    warnings = (
        Problem.of(Trouble("certificate-expiring", "Secret", *meta.split_key(e.secret)), str(e))
        for e in expiring
    )
    return content, [*port_status.describe(moved), *warnings]


def _clock_offset(layout: Layout, cluster: Cluster) -> float:
    if not cluster.in_memory:
        return 0.0 if cluster.machine else clock_file.load(layout)
    try:
        return float(AdminClient.of(layout).control("GET", "clock", timeout=2.0)["offsetSeconds"])
    except Unreachable, ApiError:  # The status says that it does not respond.
        return 0.0


def _text(seen: ClusterStatus) -> str:
    replicas: list[tuple[str, ...]] = [
        ("REPLICA", "ROLE", "TERM", "COMMIT", "APPLIED", "PID", "STORE")
    ]
    for replica in seen.replicas:
        numbers = (replica.term, replica.commit_index, replica.applied_index)
        facts = (*numbers, replica.pid, replica.store_pid)
        cells = ("-" if fact is None else str(fact) for fact in facts)
        replicas.append((replica.name, replica.role, *cells))
    nodes = [("NODE", "READY", "ADDRESS", "PID", "SHIM")]
    for node in seen.nodes:
        pid, shim = (str(number or "-") for number in (node.pid, node.shim_pid))
        nodes.append((node.name, node.ready, node.address, pid, shim))
    if hollow := seen.hollow_nodes:
        ready = f"{hollow.ready}/{hollow.count}"
        nodes.append((HOLLOW_NODES, ready, "-", str(hollow.pid or "-"), "-"))
    title = f"cluster in {seen.directory}, API at {seen.api_url}"
    title += f", gRPC at {seen.grpc_target}" if seen.grpc_target else ""
    return "\n".join([title, "", *aligned(replicas), "", *aligned(nodes)])
