"""`cluster.operator` starts an operator, notices its death, and restarts it."""

import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from podling.kube.objects import errors, meta
from podling.tools.harness.operators import Operator, OperatorError
from podling.tools.judging.commands import CommandError
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

OPERATOR = [sys.executable, "-I", "-S", "-u", Path(__file__).with_name("small_operator.py")]
DIE = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "die"}}
WEBHOOK = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: guard}
webhooks:
  - name: guard.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {namespace: default, name: guard, path: /validate}}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [podtemplates]}]
"""
TEMPLATE = """
apiVersion: v1
kind: PodTemplate
metadata: {name: one}
template: {spec: {containers: [{name: web, image: web}]}}
"""


@pytest.mark.ci
def test_it_runs_as_a_user_of_its_own_in_the_namespace(podling_api):
    with podling_api.namespace() as namespace, namespace.operator(OPERATOR) as operator:
        role, _ = podling_api.rbac.suggest(operator.username).objects
        assert meta.namespace(role) == namespace.name
        assert (operator.status, operator.log()) == (None, "starting with")
    assert operator.status == -9


@pytest.mark.ci
def test_a_service_account_has_only_its_own_rights(podling_api):
    with podling_api.operator(OPERATOR, service_account="default/default") as operator:
        assert operator.username == "system:serviceaccount:default:default"
        eventually(lambda: "403 /api/v1" in operator.log(), 30, operator.log)
    with pytest.raises(OperatorError, match="ServiceAccount default/nope does not exist"):
        Operator(podling_api, OPERATOR, service_account="nope").start()


@pytest.mark.ci
def test_one_that_does_not_start_fails_with_its_log(podling_api):
    with pytest.raises(OperatorError, match=r"(?s)status 3: .*in use\n\nTo give each run a free"):
        Operator(podling_api, "echo address already in use; exit 3").start()
    with pytest.raises(OperatorError, match="cannot start nope"):
        Operator(podling_api, ["nope"]).start()
    silent = Operator(podling_api, "sleep 600", timeout=0.1)
    with pytest.raises(OperatorError, match="did not list or watch anything as operator"):
        silent.start()
    assert silent.status == -9
    podling_api.wait_for("namespace/default")  # Those failures are not reported again.


@pytest.mark.ci
def test_waits_fail_at_once_when_it_has_died(podling_api):
    with podling_api.operator(OPERATOR):
        podling_api.apply(DIE)
        with pytest.raises(OperatorError, match=r"(?s)exited with status 1.*told to die"):
            podling_api.wait_until_quiet(200)
        with pytest.raises(OperatorError, match="told to die"):
            podling_api.wait_for("configmap/never", timeout=600)
    podling_api.wait_for("configmap/die")


@pytest.mark.ci
def test_leaving_the_block_reports_a_death_and_adds_the_log_to_a_failure(podling_api):
    with pytest.raises(KeyError) as failure, podling_api.operator(OPERATOR):
        raise KeyError("status")
    assert failure.value.__notes__ == ["The operator's log ends with:\nstarting with"]
    with pytest.raises(OperatorError, match="told to die"), podling_api.operator(OPERATOR) as one:
        podling_api.apply(DIE)
        eventually(lambda: one.status == 1, 30, one.log)


@pytest.mark.ci
def test_a_restart_releases_only_its_own_lease_and_keeps_what_it_has_used(podling_api):
    lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "other"}}
    podling_api.apply(lease)
    with podling_api.operator([*OPERATOR, "--lease"]) as operator:
        first = meta.uid(podling_api.get("lease/leader"))
        operator.restart()
        assert meta.uid(podling_api.get("lease/leader")) != first
        assert podling_api.get("lease/other")
        operator.kill()
        operator.spawn()
        eventually(lambda: operator.log().count("starting") == 3, 30, operator.log)
        assert not operator.has_started()  # It waits for the Lease.
        assert "create" in podling_api.rbac.suggest("operator").yaml


@pytest.mark.ci
def test_webhooks_reach_each_of_several_operators_and_are_put_back(podling_api):
    def refusal(_):
        with podling_api.fork() as fork:
            command = [*OPERATOR, "{port2}", "--webhook-port", "{port}"]
            with fork.operator(command, webhook_port="{port}") as operator:
                with pytest.raises(errors.ApiError, match="refused at /validate"):
                    fork.apply(TEMPLATE)
                assert (
                    "with {port2} --webhook-port {port}".format(**operator.ports) in operator.log()
                )
            assert fork.get("validatingwebhookconfiguration/guard")["webhooks"] == before
            return operator.ports.values()

    before = podling_api.apply(WEBHOOK)[0]["webhooks"]
    with ThreadPoolExecutor(2) as threads:
        assert len({port for ports in threads.map(refusal, range(2)) for port in ports}) == 4


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=1, nodes=0)
def test_a_webhook_that_something_real_serves_is_left_alone(podling_cluster):
    metadata = {"name": "guard", "labels": {"kubernetes.io/service-name": "guard"}}
    head = {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata}
    endpoints = {"addressType": "IPv4", "endpoints": [{"addresses": ["192.0.2.1"]}]}
    before, _ = podling_cluster.apply(WEBHOOK, head | endpoints)
    command = [*OPERATOR, "--webhook-port", "{port}"]
    with podling_cluster.operator(command, webhook_port="{port}") as first:
        assert podling_cluster.get("validatingwebhookconfiguration/guard") == before
        second = Operator(podling_cluster, command, webhook_port=first.ports["port"])
        with pytest.raises(OperatorError, match="another program listens on the webhook port"):
            second.start()


@pytest.mark.ci
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"command": ["./manager", "--kubeconfig=other"]}, "--kubeconfig could lead"),
        ({"env": {"KUBECONFIG": "other"}}, "setting KUBECONFIG could lead"),
        ({"user": "system:kube-scheduler"}, "cannot be the operator's user"),
        ({"webhook_port": "https"}, "the webhook port must be"),
    ],
)
def test_bad_arguments_are_refused(podling_api, arguments, message):
    with pytest.raises(CommandError, match=message):
        podling_api.operator(**{"command": OPERATOR} | arguments)
