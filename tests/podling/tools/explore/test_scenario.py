from pathlib import Path

import pytest

from podling.tools.explore import scenario
from podling.tools.explore.errors import ExploreError

FORMATS = Path(__file__).parents[3] / "releases/formats"


def test_a_file_in_the_first_format_is_read():
    assert scenario.load(FORMATS / "scenario-1.yaml") == scenario.Scenario(
        operator=["./bin/manager", "--health-probe-bind-address=:{port}"],
        steps=["kubectl apply -f site.yaml", "kubectl delete -f site.yaml"],
        setup=["kubectl apply -f config/crd"],
        ignore=["Site:status.attempts"],
        env={"WORKERS": "2"},
        service_account="system/manager",
        webhook_port="9443",
        cwd=FORMATS,
        parallel=4,
        settle=5,
        patience=90,
        timeout=120,
        budget=3600,
    )


def test_a_file_with_trials_and_an_upgrade_is_read():
    assert scenario.load(FORMATS / "scenario-1-trials.yaml") == scenario.Scenario(
        operator="./bin/manager",
        steps=["kubectl apply -f site.yaml"],
        trials=True,
        upgrade_from=["./old/manager", "--leader-elect"],
        skip=["*:change:*"],
        require_all=True,
        cwd=FORMATS,
    )


def test_a_file_with_a_sample_and_its_surroundings_is_read():
    assert scenario.load(FORMATS / "scenario-1-sample.yaml") == scenario.Scenario(
        operator="./bin/manager",
        sample="site.yaml",
        beside=["./fake --port {port2}"],
        exec=[scenario.Answer("psql *", "primary", 3, "db-0")],
        only=["*:change:*"],
        cwd=FORMATS,
    )


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("steps: []", "missing required field `version`"),
        ("version: 2", "newer"),
        ("version: 1\nstep: [x]", "unknown field `step`"),
        ("version: 1\nsteps: x", r"Expected `array`, got `str` - at `\$.steps`"),
        ("version: 1\nsettle: soon", "soon"),
        ("version: 1\nparallel: 0", "parallel must be between"),
        ("version: 1\nsteps: [kubectl --context prod get pods]", "another cluster"),
        ("version: 1\nsetup: [KUBECONFIG=~/prod helm list]", "another cluster"),
        ("version: 1\noperator: [manager, -kubeconfig, prod]", "another cluster"),
    ],
)
def test_a_bad_file_is_refused_with_its_name(tmp_path, text, message):
    (tmp_path / "scenario.yaml").write_text(text)
    with pytest.raises(ExploreError, match=f"scenario.yaml: .*{message}"):
        scenario.load(tmp_path / "scenario.yaml")


def test_a_huge_file_is_refused(tmp_path):
    with (tmp_path / "huge").open("wb") as file:
        file.truncate(2 << 20)
    with pytest.raises(ExploreError, match="larger than 1 MiB"):
        scenario.load(tmp_path / "huge")


@pytest.mark.parametrize("opening", ["[", '{"a":', "- ", "? "])
def test_a_deeply_nested_file_is_refused(tmp_path, opening):
    (tmp_path / "deep").write_text(opening * 5000)
    with pytest.raises(ExploreError, match="not valid"):
        scenario.load(tmp_path / "deep")
