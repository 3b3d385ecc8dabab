"""The command `podling simulate`, which runs deterministic simulations."""

from collections import Counter
from pathlib import Path

import click

from podling.aiokit.files import input_files
from podling.aiokit.system import ids
from podling.cli.shared.value_types import UserPath
from podling.kube.encoding import config_files
from podling.tools.simulate.cluster import injected_bugs as cluster_bugs
from podling.tools.simulate.cluster import runs as cluster_runs
from podling.tools.simulate.cluster.scenarios import SCENARIOS
from podling.tools.simulate.databases import runs as database_runs
from podling.tools.simulate.databases.world import Bug
from podling.tools.simulate.store.damaging import generate_with_repairs
from podling.tools.simulate.store.director import Outcome
from podling.tools.simulate.store.generator import generate
from podling.tools.simulate.store.injected_bugs import BUGS, REPAIR_BUGS
from podling.tools.simulate.store.runs import run, summary
from podling.tools.simulate.store.schedule import Schedule, UnknownSchedule
from podling.tools.simulate.store.shrinking import shrink

_seed_option = click.option(
    "--seed",
    type=int,
    metavar="N",
    help="Random seed, which determines the whole run (default: a random one).",
)
_seeds_option = click.option(
    "--seeds",
    type=click.IntRange(1),
    default=1,
    metavar="N",
    help="Number of consecutive seeds to run, beginning with --seed (default: 1).",
)


@click.group()
def simulate() -> None:
    """Run deterministic simulations with injected faults, on virtual time."""


@simulate.command()
@_seed_option
@click.option(
    "--steps",
    type=click.IntRange(0),
    default=200,
    show_default=True,
    metavar="N",
    help="Number of client operations and faults to schedule in each run.",
)
@_seeds_option
@click.option("--trace", is_flag=True, help="Print a line for everything that happens.")
@click.option(
    "--repairs",
    is_flag=True,
    help="Also damage, wipe, roll back and slow down members, which repair themselves.",
)
@click.option(
    "--inject",
    type=click.Choice([*BUGS, *REPAIR_BUGS]),
    help="Inject a known bug, to see how the checks find it.",
)
@click.option(
    "--shrink/--no-shrink",
    "shrinking",
    default=True,
    help="Reduce a failing schedule to a shorter one that still fails (default: on).",
)
@click.option(
    "--schedule",
    "replayed",
    type=UserPath(exists=True, dir_okay=False, path_type=Path),
    help="Replay a schedule that --save wrote, instead of generating one from a seed.",
)
@click.option(
    "--save",
    type=UserPath(dir_okay=False, path_type=Path),
    help="Write the schedule to this file. If the run fails, the reduced schedule is written.",
)
@click.pass_context
def store(  # noqa: PLR0913 - one for each option
    context: click.Context,
    seed: int | None,
    steps: int,
    seeds: int,
    trace: bool,
    repairs: bool,
    inject: str | None,
    shrinking: bool,
    replayed: Path | None,
    save: Path | None,
) -> None:
    """Simulate the store under faults.

    The faults are crashes, partitions, failing disks and drifting clocks.

    The guarantees of Raft and etcd are checked throughout, and the clients' history is checked for
    linearizability at the end. The same seed and steps give exactly the same run.
    """
    bug = {**BUGS, **REPAIR_BUGS}[inject] if inject is not None else None
    make = generate_with_repairs if repairs or inject in REPAIR_BUGS else generate
    generated = (make(number, steps) for number in _seeds(seed, seeds))
    for schedule in generated if replayed is None else [_read_schedule(replayed)]:
        click.echo(f"seed {schedule.seed}, {len(schedule.events)} events")
        outcome = run(schedule, bug)
        if outcome.violation is not None and shrinking:
            shown = shrink(outcome, lambda shorter: run(shorter, bug))
        else:
            shown = outcome
        if trace:
            click.echo("\n".join(shown.trace))
        if save is not None:
            save.write_text(shown.schedule.to_json())
        if outcome.violation is not None:
            _tell_violation(outcome, shown)
            context.exit(1)
        click.echo(f"  all is well: {summary(outcome)}")


@simulate.command()
@_seed_option
@_seeds_option
@click.option(
    "--scenario",
    "names",
    type=click.Choice(list(SCENARIOS)),
    multiple=True,
    help="Scenario to run (default: all). Repeatable.",
)
@click.option("--trace", is_flag=True, help="Print a line for every write and every fault.")
@click.option(
    "--inject",
    type=click.Choice(list(cluster_bugs.BUGS)),
    help="Inject a known bug, to see how the checks find it.",
)
def cluster(
    seed: int | None, seeds: int, names: tuple[str, ...], trace: bool, inject: str | None
) -> None:
    """Simulate the scheduler and controllers under faults.

    The faults are kills, lost responses and stale caches.

    In each scenario, no object may be created twice, and the final state must be the same as
    without faults. The same seed gives exactly the same run.
    """
    killed: Counter[str] = Counter()
    for number in _seeds(seed, seeds):
        for name in names or SCENARIOS:
            outcome = cluster_runs.run(SCENARIOS[name], number, cluster_bugs.BUGS.get(inject or ""))
            if trace:
                click.echo("\n".join(outcome.trace.lines))
            click.echo(f"seed {number}, {name}: {outcome}")
            killed += outcome.killed
            if outcome.violation is not None:
                replay = f"--seed {number} --scenario {name}" + (
                    f" --inject {inject}" if inject else ""
                )
                raise click.ClickException(
                    f"violated: {outcome.violation}\n"
                    f"Replay it with: podling simulate cluster {replay} --trace"
                )
    kills = ", ".join(f"{name} {count}" for name, count in sorted(killed.items()))
    click.echo(f"all is well; killed at a write: {kills or 'none'}")


@simulate.command()
@_seed_option
@_seeds_option
@click.option("--trace", is_flag=True, help="Print a line for every step and every fault.")
@click.option(
    "--inject",
    type=click.Choice([each.value for each in Bug]),
    help="Inject a known bug, to see how the checks find it.",
)
def databases(seed: int | None, seeds: int, trace: bool, inject: str | None) -> None:
    """Simulate the failovers of a database with a standby.

    The faults are power cuts, dead agents, cut links, crashes of the server, and writes to the
    store whose outcome is unknown.

    No two servers may be the primary at once, and neither the primary nor a current standby may
    lack an acknowledged commit. The same seed gives exactly the same run.
    """
    for number in _seeds(seed, seeds):
        outcome = database_runs.run(number, Bug(inject) if inject else None)
        if trace:
            click.echo("\n".join(outcome.trace))
        click.echo(f"seed {number}: {outcome}")
        if outcome.violation:
            replay = f"--seed {number}" + (f" --inject {inject}" if inject else "")
            raise click.ClickException(
                f"violated: {outcome.violation}\n"
                f"Replay it with: podling simulate databases {replay} --trace"
            )
    click.echo("all is well")


def _seeds(seed: int | None, count: int) -> range:
    first = ids.random_u64() % 10**9 if seed is None else seed
    return range(first, first + count)


def _read_schedule(path: Path) -> Schedule:
    try:
        return Schedule.from_json(config_files.decode(input_files.read(path)))
    except (UnknownSchedule, config_files.FileError) as error:
        raise click.ClickException(f"{path}: {error}") from None


def _tell_violation(outcome: Outcome, shown: Outcome) -> None:
    click.echo(f"  violated: {outcome.violation}")
    if shown is not outcome:
        click.echo(f"  reduced to {len(shown.schedule.events)} events: {shown.violation}")
        for event in shown.schedule.events:
            click.echo(f"    {event}")
