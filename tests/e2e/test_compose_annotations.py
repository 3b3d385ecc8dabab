"""Pods with the annotations of compose services, on a real node and through its restart."""

import json

import pytest

from podling.kube.objects import pod_state
from tests import abilities
from tests.podling.deploy.packing.made_projects import shop
from tests.waiting import eventually

pytestmark = [pytest.mark.ci, pytest.mark.e2e, abilities.needs(abilities.PRIVATE_MOUNTS)]

SERVE = ["sh", "-c", "trap 'exit 0' TERM; sleep 600 & wait"]


def manifest(name, annotations, container, **spec):
    prefixed = {f"podling.io/{key}": value for key, value in annotations.items()}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "annotations": prefixed | {"podling.io/may-complete": "true"}},
        "spec": {"containers": [{"name": "main", **container}], **spec},
    }


def web(image):
    annotations = {
        "code-at": "/home/app/web",
        "code-read-only": "true",
        "fill-volumes": '{"/home/app/web/up": "/run/podling/seed-0"}',
        "signal-all": "true",
        "own-names": "my_web",
        "user": "www-data",
        "ulimits": "nofile=100:200",
    }
    mounts = [
        {"name": "up", "mountPath": "/home/app/web/up"},
        {"name": "seed", "mountPath": "/run/podling/seed-0", "subPath": "app/src"},
    ]
    volumes = [{"name": "up", "emptyDir": {}}, {"name": "seed", "image": {"reference": image}}]
    container = {"image": image, "command": SERVE, "volumeMounts": mounts}
    return manifest("web", annotations, container, volumes=volumes)


def test_a_server_starts_again_with_its_node_and_a_seed_does_not(podling, tmp_path):
    shop(tmp_path / "shop")
    image = podling("image", "pack", "shop", f"--project={tmp_path / 'shop'}", "--", "show").strip()
    pods = [web(image), manifest("seed", {}, {"image": image})]
    (path := tmp_path / "pods.json").write_text("\n".join(map(json.dumps, pods)))

    def pod(name):
        return json.loads(podling("kubectl", "get", "pod", name, "-o", "json"))

    def is_settled(restarts):
        server = pod("web")
        is_up = pod_state.is_ready(server) and pod_state.restarts(server) == restarts
        return is_up and pod_state.has_completed(pod("seed"))

    podling("up", "--replicas=1", "--nodes=1")
    podling("kubectl", "apply", "-f", str(path))
    eventually(lambda: is_settled(0), 60, lambda: podling("kubectl", "describe", "pods"))
    script = "pwd; id -u; ulimit -n; show; grep -c my_web /etc/hosts; echo >>/app/up/shop.py; ls up"
    said = podling("kubectl", "exec", "web", "--", "sh", "-ec", script)
    assert said == "/home/app/web\n33\n100\nold found\n1\n__pycache__\nshop.py\n"

    podling("down")
    podling("up")
    eventually(lambda: is_settled(1), 60, lambda: podling("kubectl", "describe", "pods"))
    assert (pod_state.phase(pod("seed")), pod_state.restarts(pod("seed"))) == ("Running", 0)
