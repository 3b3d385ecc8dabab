"""What runs under an image's name for an ordinary user, and what that user is told."""

import glob
import json
import shlex
import shutil
import sys
from pathlib import Path

import pytest

from tests import manifests
from tests.machines.lan import ROOTLESS, USER, Lan, Machine
from tests.node.images import made_images
from tests.waiting import eventually

UP = "podling up --replicas 1 --nodes 1"
MIRROR = "--registry-mirror http://127.0.0.1:5000"
SERVE = """
import os
from http.server import HTTPServer, SimpleHTTPRequestHandler
server = HTTPServer(("127.0.0.1", 5000), SimpleHTTPRequestHandler)
if os.fork() == 0:
    server.serve_forever()
"""


def image(script: str = "echo the real image") -> made_images.MadeImage:
    layers = [made_images.programs("sh", "chown")]
    return made_images.image(layers, Cmd=["sh", "-c", script], Env=["PATH=/bin"])


def start_mirror(machine: Machine, *names: str) -> None:
    made = image()
    for name in names:
        repository, tag = name.split(":")
        files = {f"blobs/{digest}": blob for digest, blob in made.blobs.items()}
        for path, content in (files | {f"manifests/{tag}": made.manifest}).items():
            file = Path(machine.home, "mirror/v2/library", repository, path)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(content)
    machine(f"cd mirror; {sys.executable} -c {shlex.quote(SERVE)} >/dev/null 2>&1")


def shows(machine: Machine, arguments: str, text: str) -> None:
    line = f"podling kubectl {arguments}"
    eventually(
        lambda: text in machine.run(line).stdout,
        90,
        lambda: machine.run(f"{line}; podling kubectl events").stdout,
    )


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("nginx"), reason="nginx is not installed")
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_with_one_id_only_images_that_switch_users_get_a_stand_in(lan: Lan) -> None:
    machine = lan[1]
    start_mirror(machine, "python:2.7", "nginx:0.1")
    assert "has no range" in machine.refuses(f"{UP} --require-isolation container")
    assert not machine.layout.root.exists()
    said = machine(f"{UP} {MIRROR} --require-isolation sandboxed")
    assert "cannot switch users" in said
    assert "/etc/subuid has no range" in machine.run("podling doctor").stdout
    made_images.write_layout(machine.home / "shop", {"shop:1": image("chown 101 /tmp")})
    machine("tar -cC shop . | podling image load -")
    for name in ("python:2.7", "nginx:0.1", "shop:1"):
        machine(f"podling kubectl run {name.split(':')[0]} --image={name} --restart=Never")
    shows(machine, "logs python", "the real image")
    shows(
        machine, "events --types=Warning --for pod/nginx", "pods have one user ID; no stand-in fits"
    )
    shows(machine, "events --types=Warning --for pod/shop", "apt install uidmap")


@pytest.mark.release
@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_an_existing_cluster_keeps_its_stand_ins_until_it_is_switched(lan: Lan) -> None:
    machine = lan[1]
    start_mirror(machine, "python:3", "nginx:0.1")
    machine(f"{UP} {MIRROR} --user-ids single && podling down")
    machine("sed -i /^stand_ins:/d .podling/cluster.yaml")
    assert "limits of this machine: user IDs" in machine("podling up")
    assert "podling down; podling up --user-ids subordinate" in machine("podling doctor")
    machine("podling kubectl run old --image=python:3 --restart=Never -- python3 -V")
    shows(machine, "logs old", "Python 3")
    machine("podling backup saved && podling down --purge")
    machine("podling up --restore saved")
    assert "stand_ins: first" in machine.layout.cluster_file.read_text()
    assert "export its data" in machine("podling up --stand-ins fallback")
    machine("podling kubectl run new --image=nginx:0.1 --restart=Never")
    shows(machine, "logs new", "the real image")
    checks = {
        each["check"]: each for each in json.loads(machine("podling doctor -o json"))["checks"]
    }
    assert checks["isolation"]["ok"] and checks["user IDs"]["ok"]


@pytest.mark.release
@pytest.mark.skipif(not glob.glob("/usr/lib/postgresql/*"), reason="PostgreSQL is not installed")
@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_a_database_that_began_offline_keeps_its_stand_in_and_its_data(lan: Lan) -> None:
    machine = lan[1]
    machine(f"{UP} --substitutes any")
    size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}}
    container = {
        "name": "db",
        "image": "postgres:99",
        "env": [{"name": "POSTGRES_PASSWORD", "value": "secret"}],
        "volumeMounts": [
            {"name": "data", "mountPath": "/var/lib/postgresql/data", "subPath": "pg"}
        ],
    }
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    machine.apply(claim | {"spec": size}, manifests.pod("db", container, volumes=volumes))
    psql = "exec db -- psql -U postgres -c"
    shows(machine, f"{psql} 'CREATE TABLE kept AS SELECT 6 * 7 AS answer'", "SELECT 1")
    start_mirror(machine, "postgres:99")
    machine(f"podling down && podling up {MIRROR} --substitutes fitting")
    shows(machine, f"{psql} 'TABLE kept'", " 42\n")
    shows(machine, "events --types=Warning", "give the pod a new volume")
    machine("podling kubectl run new --image=postgres:99 --restart=Never")
    shows(machine, "logs new", "the real image")
    machine("podling kubectl delete pod db")
    machine.apply(manifests.pod("db", container, volumes=volumes))
    shows(machine, f"{psql} 'TABLE kept'", " 42\n")
    machine("podling kubectl run typo --image=postgres:99.9")
    shows(machine, "get pod typo -o jsonpath={..waiting.message}", "not found")


@pytest.mark.ci_root
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_without_namespaces_a_pod_of_a_loaded_image_waits_until_it_is_mapped(lan: Lan) -> None:
    machine = lan[1]
    machine.root("mount -t tmpfs none /proc/driver")  # A covered /proc cannot be mounted again.
    assert "allows no namespaces" in machine.refuses(f"{UP} --require-isolation sandboxed")
    assert not machine.layout.root.exists()
    made_images.write_layout(machine.home / "shop", {"shop:1": image()})
    assert "images cannot run" in machine("podling image load shop")
    assert "images cannot run" in machine(UP)
    run = "podling kubectl run --restart=Never --command"
    machine(f"{run} shop --image=shop:1 --image-pull-policy=Never -- echo on the host")
    machine(f"{run} typo --image=pyhton:3.12 -- true")
    shows(machine, "get pod shop -o jsonpath={..waiting.message}", "podling image map shop:1")
    shows(machine, "get pod typo -o jsonpath={..waiting.message}", "prepare the machine")
    machine("podling image map shop:1 -- true")
    shows(machine, "logs shop", "on the host")


@pytest.mark.release
def test_sleep_in_busybox_uses_its_grace_period_but_does_not_delay_down(lan: Lan) -> None:
    machine = lan[1]
    machine(UP)
    sleeper = {"name": "main", "image": "busybox", "command": ["sleep", "9999"]}
    held = {"finalizers": ["example.com/held"]}
    machine.apply(
        manifests.pod("deleted", sleeper, metadata=held, terminationGracePeriodSeconds=2),
        manifests.pod("patient", sleeper, terminationGracePeriodSeconds=9999),
    )
    machine("podling kubectl wait pods --all --for condition=Ready --timeout=90s")
    machine("podling kubectl delete pod deleted --wait=false")
    shows(machine, "get pod deleted -o jsonpath={..exitCode}", "137")
    assert "the cluster is down" in machine("podling down")
