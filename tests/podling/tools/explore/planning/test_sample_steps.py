"""What the steps that are made from a sample do to a cluster without an operator."""

import pytest

from podling.tools.explore.errors import ExploreError
from podling.tools.explore.observing.states import Place
from podling.tools.explore.planning.sample import Sample, declared_statuses, merge_patch
from podling.tools.explore.scenario import Scenario
from tests.podling.tools.explore.variants import EXAMPLE


@pytest.fixture
def sample(podling_api):
    scenario = Scenario(sample=EXAMPLE / "site.yaml", only=["2:change:spec.size=7", "1:*"])
    return Sample.read(podling_api, scenario)


@pytest.mark.ci
def test_a_sample_is_created_changed_deleted_and_created_again(podling_api, sample):
    hosts = []
    for step in sample.life_cycle_steps():
        step(podling_api)
        sites = podling_api.api.request("GET", "/apis/example.podling.dev/v1/sites")["items"]
        hosts.append([each["spec"]["host"] for each in sites])
    assert hosts == [["shop.example.com"], ["shop.example.com-changed"], [], ["shop.example.com"]]
    refusals = []
    sample.write_step(sample.obj, sample.obj | {"spec": {"host": 7}}, refusals)(podling_api)
    assert "spec.host" in refusals[0]


@pytest.mark.ci
def test_what_is_known_of_a_sample_before_any_run(podling_api, sample):
    assert declared_statuses(podling_api)["Site"] == {"secretName", "lastReconciled"}
    changes = [each.change for each in sample.schedules()]
    assert changes == ['spec.host="shop.example.com-changed"', "spec.size=7"]
    keys = sample.key, sample.key._replace(kind="Service"), sample.key._replace(name="other")
    places = [Place(key, path) for key in keys for path in (("spec", "a"), ("status", "a"), ())]
    assert list(filter(sample.has, places)) == places[:1]


@pytest.mark.ci
def test_a_file_with_several_objects_is_no_sample(podling_api):
    with pytest.raises(ExploreError, match="must have one object"):
        Sample.read(podling_api, Scenario(sample=EXAMPLE / "manifests.yaml"))


def test_a_patch_adds_and_removes_whole_sections():
    assert merge_patch({"a": {"x": 1}}, {"a": None, "b": {"x": 1}}) == {"a": None, "b": {"x": 1}}
