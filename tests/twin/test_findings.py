"""What generated scenarios have found, with the results of the real programs."""

import pytest

from tests.twin.generator import BARE, PARALLEL
from tests.twin.objects import HOLD, meta, nodes, stateful_set
from tests.twin.simulation import play
from tests.twin.steps import Scenario, become, create, delete, set_image

pytestmark = pytest.mark.ci


def after(*steps):
    [stage] = play(Scenario("finding", lambda: steps, nodes("a")))
    return stage


def images(stage):
    return [pod["spec"]["containers"][0]["image"] for pod in stage.of("Pod")]


def test_a_parallel_stateful_set_replaces_one_unschedulable_pod_and_rests():
    stage = after(
        create(stateful_set(3, pods={"cpu": "999"}, updateStrategy=BARE, **PARALLEL)),
        set_image("StatefulSet/web", "missing:2"),
    )
    assert images(stage) == ["ready:1", "ready:1", "missing:2"]


def test_a_failed_pod_comes_back_with_its_old_template_in_a_stuck_rollout():
    stage = after(
        create(stateful_set(1, "missing:1", updateStrategy=BARE)),
        set_image("StatefulSet/web", "ready:2"),
        become("exit:1"),
    )
    assert images(stage) == ["missing:1"]


def test_a_stateful_set_that_orphans_its_pods_keeps_its_last_status():
    stage = after(
        create(meta(stateful_set(3), finalizers=HOLD)),
        set_image("StatefulSet/web", "ready:2"),
        delete("StatefulSet/web", "Orphan"),
    )
    assert [each["status"]["replicas"] for each in stage.of("StatefulSet")] == [3]
