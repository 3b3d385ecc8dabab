"""The helpers of clusters and namespaces: apply, wait, logs, kubeconfigs and port-forwards."""

import os
import subprocess
import time

import pytest

from podling.cluster.clients.api_client import ProbeError
from podling.kube.objects import errors, meta
from podling.testing import ManifestError, UnknownKind, WaitError
from tests import manifests
from tests.e2e.simulated_objects import CRD, GREETING, config_map, pod, workload
from tests.e2e.waiting import fetch_directly

pytestmark = pytest.mark.e2e

READER = """
# A comment before the first document.
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: reader}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reader}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: reader}]
---
"""
SERVER = """
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: web
      image: python
      command: [python3, -u, -m, http.server, "8123"]
      ports: [{name: http, containerPort: 8123}]
      readinessProbe: {tcpSocket: {port: http}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: http}]}
"""


def fetch(port):
    return fetch_directly(f"http://127.0.0.1:{port}/?forwarded", timeout=30)


@pytest.mark.ci
def test_a_directory_is_applied_with_its_crds_and_namespaces_first(podling_api, tmp_path):
    inside = GREETING | {"metadata": {"name": "ada", "namespace": "shop"}}
    (tmp_path / "a.json").write_text(repr(inside).replace("'", '"'))
    (tmp_path / "b.yaml").write_text(f"{CRD}---\n{config_map(name='shop') | {'kind': 'Namespace'}}")
    (tmp_path / "notes.txt").write_text("not a manifest")
    applied = podling_api.apply(tmp_path, pod(), namespace="shop")
    assert list(map(meta.key, applied)) == ["greetings.example.com", "shop", "shop/ada", "shop/web"]


@pytest.mark.ci
def test_applying_again_removes_what_the_manifest_dropped(podling_api):
    podling_api.apply(config_map(name="a") | {"data": {"x": "1", "y": "2"}})
    assert podling_api.apply(config_map(name="a") | {"data": {"y": "3"}})[0]["data"] == {"y": "3"}


@pytest.mark.ci
@pytest.mark.parametrize(
    ("source", "error", "text"),
    [
        ("missing.yaml", ManifestError, "missing.yaml does not exist"),
        ("a: [\n", ManifestError, "the text is not YAML"),
        ("metadata: {name: a}\n", ManifestError, "without apiVersion or kind"),
        ([GREETING], ManifestError, "a list is no manifest"),
        (GREETING, UnknownKind, "no kind 'Greeting' in version 'example.com/v1'"),
        (config_map(name="a") | {"date": {}}, errors.ApiError, "date"),
    ],
)
def test_a_wrong_manifest_is_explained(podling_api, source, error, text):
    with pytest.raises(error, match=text):
        podling_api.apply(source)


@pytest.mark.ci
def test_a_timeout_shows_the_object_and_its_events(podling_api):
    podling_api.apply(pod(nodeSelector={"disk": "none"}))
    podling_api.clock.wait_until_idle()
    with pytest.raises(WaitError) as failure:
        podling_api.wait_for("pod/web", "Ready", timeout=0.05)
    for part in ("pod/web to be Ready", "disk: none", "Warning Pod/web FailedScheduling"):
        assert part in str(failure.value)
    with pytest.raises(WaitError, match="It does not exist"):
        podling_api.wait_for("pod/other", timeout=0)


@pytest.mark.ci
def test_a_mistyped_condition_is_explained(podling_api):
    podling_api.apply(workload("Deployment"))
    podling_api.wait_for("deploy/web", "condition=Available")
    with pytest.raises(WaitError, match='no condition Ready: wait for "Available"'):
        podling_api.wait_for("deploy/web", "Ready", timeout=0)
    with pytest.raises(WaitError, match=r"Its conditions are .*Available=True"):
        podling_api.wait_for("deploy/web", "Availabel", timeout=0)
    with pytest.raises(WaitError, match=r"The condition raises KeyError\('stauts'\)"):
        podling_api.wait_for("deploy/web", lambda found: found["stauts"], timeout=0)


@pytest.mark.ci
def test_a_wait_ends_although_the_test_has_frozen_time(podling_api, monkeypatch):
    monkeypatch.setattr(time, "monotonic", lambda: 0.0)
    with pytest.raises(WaitError):
        podling_api.wait_for("pod/never", timeout=0.05)


@pytest.mark.release
def test_the_models_of_client_libraries_are_applied(podling_api):
    from kubernetes.client import V1ConfigMap, V1ObjectMeta
    from lightkube.models.meta_v1 import ObjectMeta
    from lightkube.resources.core_v1 import ConfigMap

    official = V1ConfigMap(metadata=V1ObjectMeta(generate_name="a-"), binary_data={"a": "YQ=="})
    first, second = podling_api.apply(official, ConfigMap(metadata=ObjectMeta(name="b")))
    assert (first["binaryData"], meta.name(first)[:2]) == ({"a": "YQ=="}, "a-")
    assert (second["kind"], meta.name(second)) == ("ConfigMap", "b")


@pytest.mark.ci
def test_a_wrong_verb_of_a_fault_is_answered_with_the_right_ones(podling_api):
    with pytest.raises(errors.BadRequest, match=r"'post'.*; choose from create, delete, "):
        podling_api.faults.fail(500, verb="post")


@pytest.mark.ci
@pytest.mark.podling(nodes=0, controllers="")
def test_a_condition_of_an_older_generation_does_not_count(podling_api):
    podling_api.apply(workload("Deployment"))
    status = {"observedGeneration": 1, "conditions": [{"type": "Available", "status": "True"}]}
    podling_api.patch("deploy/web", {"status": status}, subresource="status")
    podling_api.wait_for("deploy/web", "Available", timeout=0)
    podling_api.apply(workload("Deployment", replicas=2))
    with pytest.raises(WaitError):
        podling_api.wait_for("deploy/web", "Available", timeout=0)


@pytest.mark.ci
def test_the_kubeconfig_of_a_service_account_has_only_its_rights(podling_api):
    with podling_api.namespace() as namespace:
        namespace.apply(READER, config_map(name="settings"))
        flag = f"--kubeconfig={namespace.kubeconfig_for('reader')}"
        assert "settings" in podling_api.kubectl(flag, "get", "configmaps")
        command = podling_api.kubectl_command(flag, "delete", "configmap", "settings")
        environment = podling_api.kubectl_environment()
        done = subprocess.run(command, env=environment, capture_output=True, check=False)
        assert f"serviceaccount:{namespace.name}:reader" in done.stderr.decode()


@pytest.mark.ci
def test_a_port_forward_reaches_a_real_pod_by_its_service(podling_namespace):
    podling_namespace.apply(SERVER)
    podling_namespace.wait_for("pod/web", "Ready", timeout=60)
    with podling_namespace.port_forward("service/web", 80) as port:
        for _ in range(2):
            assert "Directory listing" in fetch(port)
    podling_namespace.wait_for(
        "pod/web", lambda _: "?forwarded" in podling_namespace.logs("pod/web")
    )
    with pytest.raises(LookupError, match="no port 81"):
        podling_namespace.port_forward("service/web", 81)


@pytest.mark.ci
def test_a_refused_port_forward_is_explained(podling_api):
    podling_api.apply(pod())
    podling_api.wait_for("pod/web", "Ready")
    with (
        pytest.raises(OSError, match="run no process"),
        podling_api.port_forward("pod/web", 80) as port,
    ):
        fetch(port)


@pytest.mark.ci
def test_a_reference_may_name_a_version(podling_api):
    [created] = podling_api.apply(workload("Deployment"))
    assert meta.uid(podling_api.get("deployments.v1.apps/web")) == meta.uid(created)


@pytest.mark.ci
def test_a_namespace_that_cannot_be_created_raises_the_error_of_earlier_releases(podling_api):
    podling_api.faults.fail(503, user_agent="podling", resource="namespaces")
    with pytest.raises(ProbeError) as failure, podling_api.namespace():
        pass
    assert failure.value.status == 503


@pytest.mark.release
def test_commands_in_the_environment_reach_only_the_test_s_cluster(podling_api, monkeypatch):
    def run(handle, script):
        options = {"env": handle.environment(), "capture_output": True, "text": True}
        return subprocess.run(["/bin/sh", "-c", script], **options)

    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    monkeypatch.setenv("HELM_KUBECONTEXT", "production")
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "production")
    assert "production" not in podling_api.environment().values()
    assert run(podling_api, "podling kubectl create configmap here").returncode == 0
    assert podling_api.get("configmap/here")
    assert run(podling_api, "podling clock advance 1h").returncode == 0
    assert podling_api.clock.offset()
    assert str(podling_api.directory) in run(podling_api, "podling status").stderr
    with podling_api.namespace() as namespace:
        assert run(namespace, "kubectl create configmap there").returncode == 0
        assert namespace.get("configmap/there")


@pytest.mark.ci
def test_kubectl_environment_changes_only_the_variables_of_kubectl(podling_api, monkeypatch):
    monkeypatch.setenv("PODLING_DIR", "/mine")
    environment = podling_api.kubectl_environment()
    assert environment["PODLING_DIR"] == "/mine"
    assert environment["KUBECONFIG"] == str(podling_api.kubeconfig)


@pytest.mark.ci
def test_one_call_maps_an_image_with_all_options(podling_namespace, tmp_path, capsys):
    (tmp_path / ".venv/bin").mkdir(parents=True)
    (tmp_path / "app.sh").write_text('echo "$1, $COUNT, $VIRTUAL_ENV"')
    name = f"example.com/{podling_namespace.name}"
    paths = {"/app": None, "/other": "no-such-program --flag"}
    options = {"project": tmp_path, "env": {"COUNT": 3}, "user": os.getuid(), "paths": paths}
    podling_namespace.map_image(name, "sh app.sh 'two words'", **options)
    assert '"no-such-program", the program of /other, was not found' in capsys.readouterr().err
    for wrong in ({}, {"project": tmp_path / "gone"}, {"command": "sh", "user": "ada"}):
        with pytest.raises(ValueError, match=r"needs a command|not a directory|must be UID"):
            podling_namespace.map_image(name, **wrong)
    for wrong in ({"writable": "no"}, {"env": ["A=1"]}, {"paths": ["/a"]}):
        with pytest.raises(ValueError, match=r"True or False|dicts"):
            podling_namespace.map_image(name, project=tmp_path, **wrong)
    podling_namespace.apply(
        manifests.pod("app", image=name, command=["/app"], restartPolicy="Never")
    )
    podling_namespace.wait_for(
        "pod/app", lambda it: it["status"]["phase"] == "Succeeded", timeout=90
    )
    assert podling_namespace.logs("pod/app") == f"two words, 3, {tmp_path}/.venv\n"
