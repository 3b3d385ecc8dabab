"""The comparison excuses a difference only for a race or with a source, and can shrink it."""

import re

import pytest

from tests.twin import generator, objects, steps
from tests.twin.comparison import Comparison
from tests.twin.excuses import EXCUSES, RETRIED_RUN
from tests.twin.report import report, totals
from tests.twin.scripts import Script, call
from tests.twin.shrinking import shrink
from tests.twin.verdicts import AGREES, DIFFERS, KNOWN, RACES, Run, decide

STEPS = [[steps.linger()], [steps.change("StatefulSet/web", updateStrategy={"type": "OnDelete"})]]


def job(**status):
    return {("Job", "web"): {"status": status}}


def outcome(*pairs):
    return decide(STEPS, [Run([real], [ours]) for real, ours in pairs]).outcome


def test_one_run_that_agrees_is_enough():
    assert outcome((job(active=1), job(active=2))) == DIFFERS
    assert outcome((job(active=1), job(active=2)), (job(active=2), job(active=2))) == AGREES


def test_it_is_no_excuse_that_podling_differs_from_itself():
    assert outcome((job(), job(active=1)), (job(), job(failed=1))) == DIFFERS


def test_a_race_of_kubernetes_excuses_only_the_field_that_it_affects():
    assert outcome((job(active=1), job(active=3)), (job(active=2), job(active=3))) == RACES
    assert outcome((job(active=1), job(failed=1)), (job(active=2), job(failed=1))) == DIFFERS


def test_an_excuse_applies_only_after_its_step():
    real = {("StatefulSet", "web"): {"status": {"currentRevision": "old"}}}
    ours = {("StatefulSet", "web"): {"status": {"currentRevision": "new"}}}
    assert outcome((real, ours)) == DIFFERS
    assert decide(STEPS, [Run([real, real], [real, ours])]).outcome == AGREES


@pytest.mark.parametrize("excuse", [*EXCUSES, RETRIED_RUN], ids=lambda each: each.source)
def test_an_excuse_names_its_field(excuse):
    for field in ("other", "metadata.other", "spec.other", "status.other", "[].code"):
        assert not re.fullmatch(excuse.field, field)


def test_an_excuse_covers_no_other_kind_field_or_value():
    def with_label(kind="VolumeAttachment", name="podling.io/volume", real=()):
        labels = dict(real), {name: "podling.io/ours"}
        return outcome([{(kind, "a"): {"metadata": {"labels": each}}} for each in labels])

    assert with_label() == AGREES
    assert with_label(kind="Pod") == DIFFERS
    assert with_label(name="app") == DIFFERS
    assert with_label(real={"podling.io/volume": "theirs"}) == DIFFERS


def test_a_retried_run_of_a_cron_job_is_no_agreement_and_excuses_nothing_else():
    taken = [[steps.delete("CronJob/web", "Orphan"), steps.delete("Job/*")]]
    assert decide(taken, [Run([job()], [{}])]).outcome == KNOWN
    assert decide(taken, [Run([{}], [job()])]).outcome == DIFFERS
    assert decide(taken, [Run([job(active=1)], [job(active=2)])]).outcome == DIFFERS
    assert outcome((job(), {})) == DIFFERS


def test_the_share_counts_only_first_runs():
    equal = Run([job()], [job()])
    unequal = Run([job()], [job(active=1)])
    causes = (["a", "a"], ["a"])
    excused = Run(*([{("Answer", ""): [{"causes": each}]}] for each in causes))
    verdicts = [decide(STEPS, runs) for runs in ([equal], [excused], [unequal, equal], [unequal])]
    assert totals(verdicts) == (
        "2 of 4 scenarios (50.0%) agree at the first run, 1 of them with an excuse; "
        "1 agree at a later run; 1 differ."
    )


async def test_scenarios_that_time_out_fail_and_count(capsys):
    def script():
        raise TimeoutError

    scenarios = [steps.Scenario(name, script) for name in "ab"]
    assert sorted(await report(Comparison([], parallel=1, runs=1), scenarios)) == ["a", "b"]
    assert re.search("0 of 2 scenarios .*; 2 end with an error", capsys.readouterr().out)


def test_a_printed_script_is_the_source_code_of_its_steps():
    for seed in range(30):
        names = vars(objects) | vars(steps)
        exec(f"def script():\n{generator.scenario(seed).script}", names)
        assert str(list(names["script"]())) == str(generator.scenario(seed).script())


async def test_shrinking_keeps_only_what_the_difference_needs():
    async def judge(scenario, _runs=1):
        run = Run([], [])
        for count in range(1, len(scenario.script.calls) + 1):
            text = str(scenario.script.calls[:count])
            run.real.append(job())
            run.ours.append(job(failed=1) if "completions" in text and "evict" in text else job())
            if run.real != run.ours:
                break
        return decide(scenario.steps(), [run])

    create = call(steps.create, call(objects.job, completions=3, parallelism=2))
    calls = call(steps.add_nodes, "a"), create, call(steps.linger), call(steps.evict, "*"), create
    scenario = steps.Scenario("long", Script(calls), generated=True)
    short = await shrink(scenario, await judge(scenario), judge)
    assert str(short.script.calls) == "(add_nodes('a'), create(job(completions=3)), evict('*'))"
