"""Backups of volumes and images, made while pods run."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest

from tests.e2e.shell import PODLING
from tests.machines.claims import CLAIM
from tests.manifests import pod
from tests.podling.deploy.packing.made_projects import write
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.ci]
# At any moment, `a` has as many lines as `b`, or one more.
COUNTING = "cd /data; while :; do echo >> a; echo >> b; done"


def deployment(image: str) -> dict:
    template = pod(
        image=image,
        volumeMounts=[{"name": "data", "mountPath": "/data"}],
        volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
        terminationGracePeriodSeconds=0,
    )
    labels = {"app": "shop"}
    spec = {"metadata": {"labels": labels}, "spec": template["spec"]}
    head = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "shop"}}
    return head | {"spec": {"selector": {"matchLabels": labels}, "template": spec}}


def test_an_application_comes_back_with_its_code_and_one_moment_of_its_data(podling, tmp_path):
    def run(script):
        return podling("kubectl", "exec", "deploy/shop", "--", "sh", "-c", script)

    def scale(replicas):
        podling("kubectl", "scale", "deploy/shop", f"--replicas={replicas}")
        podling("kubectl", "rollout", "status", "deploy/shop", "--timeout=90s")

    saved, secret = str(tmp_path / "saved"), f"--passphrase-file={tmp_path / 'secret'}"
    write(tmp_path, {"secret": "swordfish", "shop/page": "code"})
    podling("up", "--replicas=1", "--nodes=1")
    image = podling("image", "pack", "shop", f"--project={tmp_path / 'shop'}", "--", "sleep", "inf")
    write(tmp_path, {"all": json.dumps(CLAIM) + json.dumps(deployment(image.split()[0]))})
    podling("kubectl", "apply", "-f", str(tmp_path / "all"))
    scale(1)
    (folder,) = podling.root.glob("data/volumes/*/node-1/pvc-*")
    command = ("kubectl", "exec", "deploy/shop", "--", "sh", "-c", COUNTING)
    with subprocess.Popen([PODLING, "--dir", podling.root, *command]) as writer:
        try:
            eventually((folder / "b").exists, 60, lambda: "the writer to start")
            podling("backup", saved, secret)
            size = (folder / "b").stat().st_size
            eventually(lambda: (folder / "b").stat().st_size > size, 60, lambda: "more writes")
        finally:
            writer.kill()
    podling("down", "--purge")

    assert "restored these volumes: default/data" in podling("up", f"--restore={saved}", secret)

    a, b = ((folder / name).stat().st_size for name in "ab")
    assert a - b in (0, 1) and b > 0
    podling("kubectl", "delete", "pods", "--all")
    scale(1)
    assert run("cat page; echo newer > /data/b") == "code"
    restore = ("volume", "restore", "default/data", f"--from={saved}", secret)
    assert "Scale its workload to zero" in podling(*restore, fails=True)
    scale(0)
    eventually(lambda: not any(podling.root.glob("data/*/kubelet/pods/*/volumes/data")), 60, str)
    podling("kubectl", "wait", "--for=delete", "pods", "--all")
    former = re.search(r"former data is in (\S+)", podling(*restore))[1]
    assert podling("unshare", "cat", f"{former}/b") == "newer\n"
    assert (folder / "b").stat().st_size == b

    check_a_missing_and_a_kept_volume(podling, folder, saved, secret)


def check_a_missing_and_a_kept_volume(podling, folder, saved, secret):
    podling("unshare", "mv", str(folder), f"{folder}-away")
    good = Path(saved).read_bytes()
    assert f"saved {saved}.incomplete, but not" in podling("backup", saved, fails=True)
    os.link(saved, f"{saved}-link")
    assert "is left as it is" in podling("backup", saved, fails=True)
    assert Path(saved).read_bytes() == good
    restore = ("volume", "restore", "default/data", f"--from={saved}.incomplete")
    assert "was not saved: its directory is missing" in podling(*restore, fails=True)
    said = podling("backup", f"{saved}-daily", "--every=24h", fails=True)
    assert "saved " in said and "the volume default/data was not saved: its directory" in said
    assert "scheduled backup, the volume default/data was not saved" in podling("status")
    podling("unshare", "mv", f"{folder}-away", str(folder))
    (folder / "b").write_text("newest")
    podling("down", "--purge", "--keep-volumes")
    said = podling("up", f"--restore={saved}", secret)
    assert "kept these volumes as they are on this disk: default/data" in said
    assert (folder / "b").read_text() == "newest"
