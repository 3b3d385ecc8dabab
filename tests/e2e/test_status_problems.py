"""`podling status` names what is stuck, and the remedy that it gives works."""

import json
import re
import shlex
import subprocess

import pytest

from tests.e2e.shell import Shell
from tests.node.images.made_images import image, layer, write_layout
from tests.podling.launcher.stand_ins import EARLIER
from tests.waiting import eventually

pytestmark = [pytest.mark.ci_root, pytest.mark.e2e]

SMALL = "--replicas=1", "--nodes=1"
CLAIM = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  storageClassName: podling-shared
  accessModes: [ReadWriteMany]
  resources: {requests: {storage: 1Mi}}
"""
GUARDED_NAMESPACE = """
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: guarded, namespace: shop}}
---
apiVersion: v1
kind: Service
metadata: {name: guard, namespace: shop}
spec: {ports: [{port: 443}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: guard}
webhooks:
- name: guard.shop.test
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {namespace: shop, name: guard}}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [configmaps]}]
"""


def create(podling: Shell, manifest: str):
    path = podling.root.parent / "manifest.yaml"
    path.write_text("---" + manifest)
    podling("kubectl", "create", "--validate=false", "-f", str(path))


def problems(podling: Shell) -> str:
    return "\n".join(json.loads(podling("status", "-o", "json"))["problems"])


def wait_for(podling: Shell, *texts: str):
    eventually(
        lambda: all(map(problems(podling).__contains__, texts)), 90, lambda: problems(podling)
    )


@pytest.mark.release
def test_a_stuck_namespace_an_ingress_without_a_class_and_a_damaged_image(podling: Shell, tmp_path):
    podling("up", *SMALL)
    made = image([layer({"shop": b"sells"})])
    write_layout(tmp_path / "shop", {"shop:1": made})
    podling("image", "load", str(tmp_path / "shop"))
    (podling.root / "images/blobs" / made.digest.replace(":", "/")).write_bytes(b"")
    podling("kubectl", "create", "ingress", "web", "--class=nginx", "--rule=/=web:80")
    create(podling, GUARDED_NAMESPACE)
    podling("kubectl", "delete", "namespace", "shop", "--wait=false")

    remedy = "kubectl delete validatingwebhookconfiguration guard"
    wait_for(
        podling,
        "the image docker.io/library/shop:1 is damaged",
        "its class nginx does not exist",
        "the namespace shop cannot finish deleting",
        f"no longer needed, run: podling {remedy}",
        "its Service shop/guard does not exist",
    )
    assert "is damaged" in podling("image", "list")

    podling("image", "load", str(tmp_path / "shop"))
    podling("kubectl", "delete", "ingress", "web")
    podling(*remedy.split())
    eventually(lambda: not problems(podling), 90, lambda: problems(podling))


@pytest.mark.release
def test_a_restore_names_the_volumes_that_it_did_not_bring_back(podling: Shell, tmp_path):
    podling("up", *SMALL)
    create(podling, CLAIM)
    podling("kubectl", "wait", "pvc/data", "--for=jsonpath={.status.phase}=Bound", "--timeout=90s")
    podling("backup", str(tmp_path / "backup"), "--no-volumes")
    podling("down", "--purge")

    # As a power cut leaves an earlier attempt.
    (podling.root / "data/replica-1/wal").mkdir(parents=True)
    for name in ("pki", "logs", "run"):
        (podling.root / name).mkdir()
    (podling.root / "restoring").touch()
    assert "a restore was interrupted" in podling("up", fails=True)

    missing = "(claim default/data) is missing"
    assert missing in podling("up", "--restore", str(tmp_path / "backup"))
    said = podling("status", "--check", fails=True)
    assert missing in said
    subprocess.run(shlex.split(re.search("mkdir .*", said)[0]), check=True)
    assert "nothing is wrong" in podling("status", "--check")


def test_errors_speak_of_flags_and_of_an_old_cluster(podling: Shell):
    podling("up", "--in-memory")
    for words, expected in {
        "fail --code=500 --verb=GET": "--verb takes verbs of Kubernetes",
        "fail --code=500 --probability=30": "--probability takes a share above 0 and up to 1",
        "fail --code=200": "--code takes an HTTP status",
        "delay": "delay needs --by",
        "expire --retry-after=1m": "--retry-after is only for fail",
    }.items():
        assert expected in podling("chaos", "api", "add", *words.split(), fails=True)
    assert "1m30s ahead" in podling("clock", "advance", "90", "--timeout", "60")

    assert "podling up" not in podling("snapshot", "restore", "none", fails=True)
    for record in podling.root.glob("run/*.version"):
        pid, _, protocol = record.read_text().split()
        record.write_text(f"{pid} {EARLIER} {protocol}")
    said = podling("snapshot", "restore", "none", fails=True)
    assert (
        f"still runs Podling {EARLIER}, which may lack this command: restart it with: podling up"
        in said
    )
