"""`podling preview` predicts a command's effect, only reads the cluster, and leaves nothing."""

import itertools
import json
import select
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from podling.cluster.images import ImageTable
from podling.kube import kinds
from podling.tools.harness import previews
from tests.e2e.previewer import preview
from tests.e2e.simulated_objects import CRD, GREETING, config_map, workload
from tests.waiting import eventually

__all__ = ["preview"]

pytestmark = pytest.mark.e2e

CHART = Path(__file__).with_name("preview_chart")
FAMILY = 'sleep 600 & (setsid sleep 600 &); touch "$0"; wait'


def versions(cluster):
    objects = previews.read(cluster.client).items()
    heartbeats = kinds.LEASE, kinds.NODE
    return {k: obj["metadata"]["resourceVersion"] for k, obj in objects if not k.is_a(*heartbeats)}


@pytest.mark.ci
def test_it_names_the_pods_and_the_field_and_only_reads_the_cluster(podling_api, preview):
    podling_api.apply(workload("StatefulSet", replicas=2, minReadySeconds=600))
    podling_api.clock.advance("1h")
    before = versions(podling_api)

    script = "podling kubectl set image sts/web app=new && kubectl rollout status sts/web"
    done = preview(podling_api, "--", "sh", "-c", script)

    assert (done.returncode, done.stderr) == (1, "")
    assert (
        "  StatefulSet default/web: 2 pods replaced (web-0, web-1)\n"
        '    because spec.template.spec.containers[app].image: "example.invalid/app" -> "new"\n'
    ) in done.stdout
    assert "Warnings" not in done.stdout
    assert versions(podling_api) == before


@pytest.mark.release
@pytest.mark.podling(kubernetes_version="1.31")
def test_the_copy_is_faithful_and_changes_nothing_by_itself(podling_api, preview, tmp_path):
    podling_api.pods.unready("web-0")
    podling_api.apply(CRD, GREETING, *map(workload, ("Deployment", "StatefulSet", "DaemonSet")))
    podling_api.kubectl("create", "service", "nodeport", "web", "--tcp=80", "--node-port=30080")
    podling_api.clock.wait_until_idle()
    query = "get", "all,greetings,nodes", "-o", "json", "--show-managed-fields"
    script = f"""
        kubectl {" ".join(query)} >objects && kubectl get --raw /version >version &&
        ! kubectl create service nodeport other --tcp=80 --node-port=30080
    """

    report = preview.report(podling_api, "sh", "-c", f'cd "$0"; {script}', tmp_path)

    assert report["objects"] == report["pods"] == report["warnings"] == []
    assert json.loads((tmp_path / "version").read_text())["minor"] == "31"
    real, copied = podling_api.kubectl(*query), (tmp_path / "objects").read_text()
    real, copied = (json.loads(each)["items"] for each in (real, copied))
    for obj in *real, *copied:
        del obj["metadata"]["resourceVersion"]
        for entry in obj["metadata"].get("managedFields", ()):
            del entry["time"]  # A controller that starts may write the same status again.
    assert copied == real


@pytest.mark.ci_root
def test_the_copy_connects_to_nothing_and_says_what_it_skipped(podling_api, preview, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as trap:
        port = trap.getsockname()[1]
        client = {"clientConfig": {"url": f"https://127.0.0.1:{port}/"}}
        crd = yaml.safe_load(CRD)
        crd["spec"]["versions"] += [
            crd["spec"]["versions"][0] | {"name": "v1beta1", "storage": False}
        ]
        conversion = client | {"conversionReviewVersions": ["v1"]}
        crd["spec"]["conversion"] = {"strategy": "Webhook", "webhook": conversion}
        rule = {"apiGroups": [""], "apiVersions": ["*"], "operations": ["*"]}
        hook = client | {"name": "guard.example.com", "rules": [rule | {"resources": ["secrets"]}]}
        hook |= {"sideEffects": "None", "admissionReviewVersions": ["v1"]}
        hooks = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "guard"}}
        podling_api.apply(crd, hooks | {"kind": "MutatingWebhookConfiguration", "webhooks": [hook]})
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "far"}}
        status = {"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}]}
        status["daemonEndpoints"] = {"kubeletEndpoint": {"Port": port}}
        podling_api.api.request("POST", kinds.NODE.path(), node | {"status": status})
        (tmp_path / "ada").write_text(json.dumps(GREETING | {"apiVersion": "example.com/v1beta1"}))
        script = """
            kubectl create secret generic new && kubectl create -f "$0" &&
            kubectl create job migrate --image=tool &&
            kubectl wait --for=condition=Complete job/migrate &&
            kubectl delete job/migrate && ! kubectl get --raw /api/v1/nodes/far/proxy/healthz
        """

        report = preview.report(podling_api, "sh", "-c", script, tmp_path / "ada")

        assert select.select([trap], [], [], 0)[0] == []
    assert set(report["notImitated"]) >= {
        "The webhook guard.example.com was not called, and may change secrets.",
        "The conversion webhook of Greeting was not called, so only apiVersion was converted.",
        "No operator ran for Greeting default/ada, so what it would do is missing.",
        "Job default/migrate did not run, and counts as having succeeded.",
    }


@pytest.mark.release
def test_a_command_that_fails_shows_its_output_without_secrets(podling_api, preview, tmp_path):
    def secret(value):
        named = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}}
        return named | {"immutable": True, "stringData": {"password": value}}

    podling_api.kubectl("apply", "-f", "-", stdin=json.dumps(secret("stored-value")))
    (tmp_path / "a.json").write_text(json.dumps(config_map(name="first")))
    (tmp_path / "b.json").write_text(json.dumps(secret("refused-value")))

    script = 'kubectl get secret db -o yaml; kubectl apply -f "$0"'
    done = preview(podling_api, "--", "sh", "-c", script, tmp_path)

    assert done.returncode == 2
    assert "created ConfigMap default/first" in done.stdout
    assert "sh ended with status 1, so the preview is incomplete" in done.stderr
    assert "field is immutable" in done.stderr
    for value in "stored-value", "refused-value", "c3RvcmVkLXZhbHVl", "cmVmdXNlZC12YWx1ZQ":
        assert value not in done.stdout + done.stderr


@pytest.mark.release
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--timeout", "1", "--", "sh", "-c", FAMILY, "/dev/null"], "sh was killed after 1 s"),
        (["--", "yes"], "yes was killed after printing 64 MiB"),
        (["--", "no-such-program"], "cannot start no-such-program"),
        (["--", "kubectl", "--context=other", "get", "pods"], "--context could lead to another"),
        (["--from-kubeconfig", "/nonexistent", "--", "true"], "cannot read kubeconfig"),
        (["--dir", "/nonexistent", "--", "true"], "no cluster in /nonexistent"),
        (["--timeout", "0", "--", "true"], "must be more than 0"),
    ],
)
def test_what_cannot_be_previewed_is_an_error(podling_api, preview, arguments, message):
    done = preview(podling_api, *arguments)
    assert (done.returncode, done.stdout) == (2, "")
    assert message in done.stderr


@pytest.mark.release
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_a_signal_ends_everything(podling_api, preview, tmp_path, number):
    process = preview.start(podling_api, "--", "sh", "-c", FAMILY, tmp_path / "started")
    eventually((tmp_path / "started").exists, 60, lambda: "the command to start")
    process.send_signal(number)
    done = preview.finish(process)
    if number != signal.SIGKILL:
        assert (done.returncode, done.stderr) == (128 + number, "The preview was interrupted.\n")


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("helm"), reason="`helm` is not on the PATH")
@pytest.mark.podling(fresh=True, replicas=1, nodes=2)
def test_a_helm_upgrade_then_does_what_was_predicted(podling_cluster, preview):
    def helm(*arguments):
        subprocess.run(["helm", *arguments], env=podling_cluster.environment(), check=True)

    def comparable(report):
        """The names of new pods and volumes are random."""
        objects = [
            each for each in report["objects"] if each["object"]["kind"] != "PersistentVolume"
        ]
        pods = [pod | {"name": ""} if pod["action"] == "added" else pod for pod in report["pods"]]
        return objects, pods, report["warnings"]

    images = ImageTable(podling_cluster.launcher.layout)
    for tag in "12":
        images.add(
            f"example.invalid/app:{tag}", (sys.executable, "-c", "import signal; signal.pause()")
        )
    images.add("example.invalid/once:1", ("true",))
    helm("install", "shop", CHART, "--wait")
    podling_cluster.wait_until_quiet(timeout=60)
    before, volumes = versions(podling_cluster), podling_cluster.launcher.layout.volumes
    directories = set(volumes.rglob("pvc-*"))
    upgrade = "upgrade", "shop", CHART, "--wait"
    changed = *upgrade, "--set=tag=2,replicas=3,password=second-password,color=blue"

    same = preview.report(podling_cluster, "helm", *upgrade)
    predicted = preview.report(podling_cluster, "helm", *changed)
    removal = "helm uninstall shop --wait && kubectl delete pvc --all"
    removed = preview.report(podling_cluster, "sh", "-c", removal)

    assert same["pods"] == []
    assert all(each["object"]["name"].startswith("sh.helm.release.") for each in same["objects"])
    assert [pod["action"] for pod in removed["pods"]] == ["deleted"] * 6
    assert versions(podling_cluster) == before
    assert set(volumes.rglob("pvc-*")) == directories != set()
    assert "-password" not in json.dumps(predicted)

    with podling_cluster.preview() as happened:
        helm(*changed)
        for name in "deployment/web", "statefulset/db":
            podling_cluster.kubectl("rollout", "status", name)
    assert len(happened.interrupted) == 4
    assert comparable(predicted) == comparable(json.loads(json.dumps(happened.to_json())))


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("helm"), reason="`helm` is not on the PATH")
def test_no_function_of_helm_discloses_a_value(podling_api, preview, tmp_path):
    ways = "toJson", "quote", "squote", "toYaml", "indent 4", "b64enc", "urlquery", "js", "html"
    lines = [
        f"  k{number}: {{{{ .Values.a | {first} | {second} | quote }}}}"
        for number, (first, second) in enumerate(itertools.product(ways, repeat=2))
    ]
    head = "apiVersion: v1\nmetadata: {name: a}\nkind:"
    files = {
        "Chart.yaml": "{apiVersion: v2, name: a, version: 0.1.0}",
        "templates/secret.yaml": f"{head} Secret\ndata:\n  a: {{{{ .Values.a | b64enc }}}}",
        "templates/map.yaml": "\n".join([f"{head} ConfigMap\ndata:", *lines]),
        "values.yaml": json.dumps({"a": "QZJ&<'\"\\ä= " * 12}),
    }
    (tmp_path / "templates").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    subprocess.run(["helm", "install", "a", tmp_path], env=podling_api.environment(), check=True)

    report = preview.report(podling_api, "helm", "upgrade", "a", tmp_path, "--set=a=QZJ\n\tQZJ\n")

    fields = report["objects"][0]["fields"]
    assert len(fields) == len(lines)
    assert all("(hidden)" in each[side] for each in fields for side in ("old", "new"))
    assert "QZJ" not in json.dumps(report)


@pytest.mark.ci_root
def test_secrets_that_are_not_stored_in_the_end_are_hidden_too(podling_api, preview):
    podling_api.apply(config_map(name="look"))
    script = """
        kubectl create secret generic REFUSED --from-literal=a=QZJ-refused
        kubectl create secret generic brief --from-literal=a=QZJ-deleted
        kubectl patch secret brief --type=json -p'[{"op":"add","path":"/data/b","value":"QZJ-raw"}]'
        kubectl delete secret brief
        kubectl annotate configmap look a=QZJ-refused,QZJ-deleted
        echo QZJ-raw; false
    """
    done = preview(podling_api, "--", "sh", "-c", script)
    assert "(hidden),(hidden)" in done.stdout
    assert "QZJ" not in done.stdout + done.stderr
