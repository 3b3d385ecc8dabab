"""All views agree on a pod that crashes now and then."""

import asyncio
import contextlib
import json

import pytest

from podling.aiokit.timing.clock import system_wall_clock
from podling.diagnosis import pod_summary
from podling.diagnosis.findings import Diagnosis
from podling.kube.client import kubeconfig
from podling.kube.objects import timestamps
from podling.tools.ui import session
from podling.tools.ui.views import cluster, workloads
from podling.tools.ui.views.cluster import findings_picture, vitals
from podling.tools.ui.views.workloads.picture import Selection, picture
from podling.tools.ui.views.workloads.tree import Tree, item_of
from tests import manifests
from tests.podling.diagnosis.cluster_picture import NOW, ago
from tests.ui.made_facts import facts, owner, pod


def restarted(web, runs_for, ran=25, restarts=1, code=1):
    ended = {"exitCode": code, "startedAt": ago(runs_for + ran), "finishedAt": ago(runs_for)}
    container = {
        "state": {"running": {"startedAt": ago(runs_for)}},
        "lastState": {"terminated": ended},
        "restartCount": restarts,
    }
    return pod(web, container, ready=True) | {"apiVersion": "v1"}


@pytest.mark.parametrize(
    ("settings", "is_failing"),
    [
        ({"runs_for": 20}, True),
        ({"runs_for": 40}, False),
        ({"runs_for": 50, "ran": 60, "restarts": 3}, True),
        ({"runs_for": 50, "ran": 60, "restarts": 3, "code": 0}, True),
        ({"runs_for": 100, "ran": 60, "restarts": 3}, False),
        ({"runs_for": 50, "ran": 9000, "restarts": 3}, False),
    ],
)
def test_the_headline_and_the_tree_agree_between_two_crashes(settings, is_failing):
    web = owner(readyReplicas=1) | {"apiVersion": "apps/v1"}
    crashed, tree = restarted(web, **settings), Tree()
    crashed["metadata"]["ownerReferences"][0]["apiVersion"] = "apps/v1"
    for each in (web, crashed):
        tree.put(item_of(each, now=NOW))
    headline = findings_picture.of(Diagnosis(), vitals.of(facts(web, crashed)))["headline"]
    assert headline.endswith("1 pod failing in shop/web" if is_failing else "no findings")
    labels = [row["label"] for row in picture(tree, Selection(only_problems=True))["rows"]]
    assert labels == (["Degraded", "Crashing"] if is_failing else [])


def test_a_pod_that_is_being_restarted_is_not_stuck():
    ended = {"terminated": {"exitCode": 1, "finishedAt": ago(300)}}
    between = pod(owner(), {"state": {"waiting": {}}, "lastState": ended})
    assert pod_summary.summary(between, "Back-off restarting failed container").label == "Crashing"


@pytest.mark.e2e
@pytest.mark.release
async def test_the_tree_and_the_nodes_forget_a_crash_although_nothing_is_written(podling_api):
    podling_api.apply(manifests.pod("web", nodeName="elsewhere"))
    finished = timestamps.format_time(system_wall_clock() - pod_summary.CRASH_SECONDS + 10)
    ended = {"terminated": {"exitCode": 1, "finishedAt": finished}}
    status = {
        "conditions": [{"type": "Ready", "status": "True"}],
        "containerStatuses": [{"name": "app", "ready": True, "lastState": ended}],
    }
    patch = json.dumps({"status": status})
    podling_api.kubectl("patch", "pod/web", "--subresource=status", "--type=merge", "-p", patch)
    async with (
        asyncio.timeout(60),
        session.opened(kubeconfig.load(podling_api.kubeconfig), None) as opened,
        contextlib.aclosing(workloads.endpoints(opened).feeds["workloads"]({})) as tree,
        contextlib.aclosing(cluster.endpoints(opened).feeds["nodes"]({})) as nodes,
    ):
        for tone in ("bad", "good"):
            for feed in (tree, nodes):
                await anext(each async for each in feed if each["pods"].get(tone))
