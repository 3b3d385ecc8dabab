"""A drill judges a kopf operator, which has no Service, by `--write` and `--read`."""

import json

import pytest

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.release,
    pytest.mark.timeout(600),
    pytest.mark.podling(replicas=1, nodes=2),
]

OPERATOR = """
import asyncio, os, kopf, kr8s.asyncio.objects as objects

async def deliver(name, namespace):
    await asyncio.sleep(1)
    result = await objects.Secret({"metadata": {"name": name, "namespace": namespace}})
    if not await result.exists():
        await result.create()

@kopf.on.startup()
def configure(settings, **_):
    settings.posting.enabled = False

@kopf.on.login()
def login(**arguments):
    return kopf.login_with_service_account(**arguments)

tasks = []

@kopf.on.create("configmaps")
async def created(name, namespace, **_):
    tasks.append(asyncio.create_task(deliver(name, namespace)))
    if os.environ["KIND"] == "sound":  # The other marks its work as done too early.
        await tasks[-1]
"""


def install(namespace, tmp_path, kind):
    namespace.kubectl("create", "configmap", "code", f"--from-literal=main.py={OPERATOR}")
    grant = "--clusterrole=cluster-admin", f"--serviceaccount={namespace.name}:default"
    namespace.kubectl("create", "clusterrolebinding", namespace.name, *grant)
    run = "python", "-m", "kopf", "run", "--standalone", "-n", namespace.name, "/code/main.py"
    container = {
        "name": "main",
        "image": "python",
        "command": run,
        "env": [{"name": "KIND", "value": kind}],
        "volumeMounts": [{"name": "code", "mountPath": "/code"}],
    }
    labels = {"app": "operator"}
    spec = {"containers": [container], "volumes": [{"name": "code", "configMap": {"name": "code"}}]}
    template = {"metadata": {"labels": labels}, "spec": spec}
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "operator"},
        "spec": {"selector": {"matchLabels": labels}, "template": template},
    }
    (tmp_path / "operator.json").write_text(json.dumps(deployment))
    namespace.kubectl("apply", "-f", str(tmp_path / "operator.json"))
    namespace.kubectl("wait", "--for=create", "secret/code", "--timeout=120s")


def drill(namespace, tmp_path, read="secrets", only="crash"):
    report = namespace.cluster.chaos.drill(
        namespace=namespace.name,
        write=f"kubectl -n {namespace.name} create configmap order-{{n}}",
        read=f"kubectl -n {namespace.name} get {read} -o name",
        only=only,
        rate="3/s",
        recovery=20,
        timelines=tmp_path,
    )
    assert not namespace.cluster.chaos.list()
    return report


def test_a_sound_operator_passes_and_a_bystander_does_not(podling_namespace, tmp_path):
    install(podling_namespace, tmp_path, "sound")
    podling_namespace.kubectl(
        "create", "deployment", "idle", "--image=python", "--", "sleep", "999"
    )
    report = drill(podling_namespace, tmp_path)
    results = {each.id: each.result for each in report.drills}
    expected = {"deployment/idle:crash": "inconclusive", "deployment/operator:crash": "passed"}
    assert results == expected, str(report)


def test_reading_back_what_was_written_judges_nothing(podling_namespace, tmp_path):
    install(podling_namespace, tmp_path, "sound")
    report = drill(podling_namespace, tmp_path, read="configmaps")
    assert report.status == 2, str(report)
    assert "let --read print what it makes of each value" in report.error


def test_an_operator_that_loses_work_is_found(podling_namespace, tmp_path):
    install(podling_namespace, tmp_path, "hasty")
    report = drill(podling_namespace, tmp_path)
    assert [each.cause for each in report.findings] == ["drops-jobs"], str(report)
    assert "Mark work as done only when" in report.findings[0].remedy
