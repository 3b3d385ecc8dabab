from typing import Any

import pytest

from podling.controlplane.apiserver import tables
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.catalogue import CATALOGUE
from tests.controlplane.apiserver.tables.rows import BORN, SELECTOR, TEMPLATE, show

WIDE = {"Containers": "a,b", "Images": "i,j"}
NODES = {"spec": {**TEMPLATE["spec"], "nodeSelector": {"disk": "ssd"}}}
LABELLED = {**TEMPLATE, "metadata": {"labels": {"app": "web"}}}
OWNER = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "controller": True}


@pytest.mark.parametrize(
    ("kind", "fields", "expected"),
    [
        (
            kinds.STATEFUL_SET,
            {"spec": {"replicas": 3, "template": TEMPLATE}, "status": {"readyReplicas": 1}},
            {"Ready": "1/3", "Age": "90s", **WIDE},
        ),
        (
            kinds.DAEMON_SET,
            {"spec": {"template": NODES, "selector": SELECTOR}, "status": {"numberReady": 2}},
            {
                "Desired": 0, "Current": 0, "Ready": 2, "Up-to-date": 0, "Available": 0,
                "Node Selector": "disk=ssd", "Age": "90s", **WIDE, "Selector": "app=web",
            },
        ),
        (
            kinds.REPLICATION_CONTROLLER,
            {"spec": {"replicas": 3, "template": TEMPLATE, "selector": {"app": "web"}}},
            {"Desired": 3, "Current": 0, "Ready": 0, "Age": "90s", **WIDE, "Selector": "app=web"},
        ),
        (kinds.POD_TEMPLATE, {"template": LABELLED}, {**WIDE, "Pod Labels": "app=web"}),
        (
            kinds.CONTROLLER_REVISION,
            {"revision": 2, "metadata": {"name": "x", "ownerReferences": [OWNER]}},
            {"Controller": "statefulset.apps/db", "Revision": 2, "Age": "<unknown>"},
        ),
        (
            kinds.CRON_JOB,
            {"spec": {"schedule": "@daily", "suspend": False, "jobTemplate": {"spec": {}}}},
            {
                "Schedule": "@daily", "Timezone": "<none>", "Suspend": "False", "Active": 0,
                "Last Schedule": "<none>", "Age": "90s", "Containers": "", "Images": "",
                "Selector": "<none>",
            },
        ),
        (
            kinds.POD_DISRUPTION_BUDGET,
            {"spec": {"minAvailable": "50%"}, "status": {"disruptionsAllowed": 1}},
            {
                "Min Available": "50%", "Max Unavailable": "N/A", "Allowed Disruptions": 1,
                "Age": "90s",
            },
        ),
        (
            kinds.RESOURCE_QUOTA,
            {"status": {"hard": {"pods": "5", "cpu": "1", "limits.cpu": "2"}, "used": {"pods": 1}}},
            {"Request": "cpu: 0/1, pods: 1/5", "Limit": "limits.cpu: 0/2", "Age": "90s"},
        ),
        (
            kinds.PRIORITY_CLASS,
            {"value": 7, "preemptionPolicy": "Never"},
            {"Value": 7, "Global-Default": False, "Age": "90s", "PreemptionPolicy": "Never"},
        ),
        (kinds.RUNTIME_CLASS, {"handler": "h"}, {"Handler": "h", "Age": "90s"}),
    ],
)  # fmt: skip
def test_a_row(kind: Kind, fields: dict[str, Any], expected: Object) -> None:
    assert show(kind, **fields) == {"Name": "x", **expected}


@pytest.mark.parametrize(
    ("spec", "status", "shown"),
    [
        ({"completions": 3}, {"succeeded": 1}, ("Running", "1/3", "")),
        ({"parallelism": 2}, {"startTime": BORN}, ("Running", "0/1 of 2", "90s")),
        (
            {},
            {
                "startTime": BORN,
                "completionTime": "1970-01-01T00:00:07Z",
                "conditions": [
                    {"type": "SuccessCriteriaMet", "status": "True"},
                    {"type": "Complete", "status": "True"},
                ],
            },
            ("Complete", "0/1", "7s"),
        ),
    ],
)
def test_a_job_says_how_far_it_is(spec: Object, status: Object, shown: tuple[str, ...]) -> None:
    row = show(kinds.JOB, spec=spec, status=status)
    assert (row["Status"], row["Completions"], row["Duration"]) == shown


CPU = {"type": "Resource", "resource": {"name": "cpu", "target": {"averageUtilization": 80}}}
USED = {"type": "Resource", "resource": {"name": "cpu", "current": {"averageUtilization": 0}}}
PODS = {"type": "Pods", "pods": {"metric": {"name": "m"}, "target": {"averageValue": "10"}}}
OBJECT = {"type": "Object", "object": {"metric": {"name": "m"}, "target": {"value": "4"}}}


@pytest.mark.parametrize(
    ("metrics", "measured", "shown"),
    [
        ([], [], "<none>"),
        ([CPU], [], "cpu: <unknown>/80%"),
        ([CPU, PODS], [USED], "cpu: 0%/80%, <unknown>/10"),
        ([OBJECT, PODS, CPU], [], "<unknown>/4, <unknown>/10 + 1 more..."),
    ],
)
def test_an_autoscaler_says_what_it_aims_at(
    metrics: list[Object], measured: list[Object], shown: str
) -> None:
    spec = {"metrics": metrics, "scaleTargetRef": {"kind": "Deployment", "name": "web"}}
    status = {"currentMetrics": measured}
    row = show(kinds.HORIZONTAL_POD_AUTOSCALER, spec=spec, status=status)
    assert (row["Reference"], row["Targets"]) == ("Deployment/web", shown)


def test_a_second_version_has_the_rows_of_the_first() -> None:
    second = CATALOGUE.find_kind("autoscaling/v1", "HorizontalPodAutoscaler")
    assert second is not None
    obj = {"metadata": {"name": "x"}, "spec": {"targetCPUUtilizationPercentage": 80}}
    made = tables.table(second.printer, [obj], tables.INCLUDE_OBJECT)
    assert made["rows"][0]["cells"][2] == "cpu: <unknown>/80%"
    assert made["rows"][0]["object"]["spec"] == {"targetCPUUtilizationPercentage": 80}
