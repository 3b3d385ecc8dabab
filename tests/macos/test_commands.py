"""The commands, without Linux."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import urllib.request
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from podling.aiokit.system import portable
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.launcher.cluster_processes import ClusterProcesses
from tests.e2e.waiting import fetch_directly
from tests.ports import free_ports
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

UP = Path(__file__).resolve().parents[2] / "scripts" / "up"


def leader(mac):
    replicas = json.loads(mac.podling("status -o json"))["replicas"]
    return next((each["name"] for each in replicas if each["role"] == "leader"), None)


@pytest.mark.release
def test_a_plain_cluster_has_hollow_nodes_and_survives_chaos(mac):
    mac.environment["PODLING_VENV"] = str(mac.folder)
    assert "the nodes are hollow" in mac.run(UP)
    assert mac.podling("kubectl get nodes -o name").split() == [f"node/hollow-{n}" for n in "123"]
    mac.podling("chaos kill leader")
    mac.podling("up")
    assert "replica-2" in mac.podling("chaos pause replica-2")
    assert "paused" in mac.podling("up", fails=True)
    mac.podling("chaos resume replica-2")
    eventually(lambda: leader(mac), 60, lambda: "a leader")
    former = re.search(r"replica-\d", mac.podling("chaos cut leader"))[0]
    eventually(lambda: leader(mac) not in (None, former), 60, lambda: "another leader")
    mac.podling("chaos heal")
    mac.podling("kubectl create deployment web --image=nginx --replicas=3")
    mac.podling("kubectl rollout status deployment/web --timeout=120s")
    mac.podling("chaos run --seconds 10 --seed 1")
    mac.podling(f"backup {mac.home}/backup")
    mac.podling("down --purge")
    mac.podling(f"up --restore {mac.home}/backup")
    assert "web" in mac.podling("kubectl get deployments")


@pytest.mark.release
@pytest.mark.skipif(not portable.IS_LINUX, reason="makes its backup on Linux")
def test_a_backup_from_linux_is_restored_without_its_real_nodes(mac):
    def on_linux(line):
        mac.run(sys.executable, "-m", "podling", *line.split())

    on_linux("up --replicas 1 --nodes 1 --network loopback")
    try:
        on_linux("kubectl create service clusterip kept --tcp 80")
        on_linux("backup backup")
    finally:
        on_linux("down --purge")
    assert "needs Linux" in mac.podling("up --restore backup", fails=True)
    mac.podling("up --restore backup --nodes 0")
    assert "kept" in mac.podling("kubectl get services")


@pytest.mark.ci_root
@pytest.mark.skipif(not portable.IS_LINUX, reason="needs a cluster on Linux")
def test_a_folder_is_deployed_to_a_cluster_on_linux(mac):
    def on_linux(line):
        return mac.run(sys.executable, "-m", "podling", "--dir=server", *line.split())

    shutil.copytree(UP.parents[1] / "examples/greeter", mac.home / "greeter")
    on_linux("up --replicas 1 --nodes 1 --network loopback")
    # The imitation reaches no other loopback address than 127.0.0.1.
    [port] = free_ports(1)
    proxy = "-m", "podling", "--dir=server", "kubectl", "proxy", f"--port={port}"
    kubeconfig = {
        "current-context": "server",
        "clusters": [{"name": "server", "cluster": {"server": f"http://127.0.0.1:{port}"}}],
        "contexts": [{"name": "server", "context": {"cluster": "server"}}],
    }
    (mac.home / "server.yaml").write_text(json.dumps(kubeconfig))
    with mac.start(sys.executable, *proxy) as forwarder:
        try:
            assert "Starting to serve" in forwarder.stdout.readline()
            assert "greeter is deployed" in mac.podling("deploy greeter --kubeconfig server.yaml")
            assert "current" in mac.podling("project history greeter --kubeconfig server.yaml")
        finally:
            forwarder.terminate()
            on_linux("down --purge")


@pytest.mark.release
def test_clients_are_refused_without_a_replica_and_a_killed_fork_server_is_replaced(mac):
    said = mac.podling("up --replicas 1 --hollow-nodes 1")
    port = urlsplit(said.partition("is up at ")[2].split()[0]).port
    mac.podling("kubectl create configmap kept")
    mac.podling("chaos kill replica-1")

    def is_refused():
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", port)) != 0

    eventually(is_refused, 60, lambda: "the port to close")
    mac.podling("up")
    os.kill(ClusterProcesses(Layout(mac.root)).pid("forkserver"), signal.SIGKILL)
    mac.podling("up")
    assert "kept" in mac.podling("kubectl get configmaps")
    assert "needs Linux" in mac.podling("up --nodes 2", fails=True)


@pytest.mark.release
def test_a_cluster_whose_ports_are_taken_moves_to_another_block(mac):
    mac.podling("up --replicas 1")
    mac.podling("kubectl create configmap kept")
    mac.podling("down")
    port = cluster_file.load(mac.root / "cluster.yaml").api_port
    with socket.create_server(("127.0.0.1", port)):
        mac.podling("up --relocate")
        mac.podling("kubectl get configmap kept")


@pytest.mark.ci_root
def test_two_clusters_run_at_once_and_the_page_opens_by_its_ticket(mac):
    mac.podling("up --in-memory")
    try:
        mac.podling("--dir other up --in-memory")
    finally:
        mac.podling("--dir other down --purge")
    browser, link = mac.home / "browser", mac.home / "link"
    browser.write_text(f'#!/bin/sh\necho "$1" > {link}.new && mv {link}.new {link}\n')
    browser.chmod(0o755)
    mac.environment["BROWSER"] = str(browser)
    with mac.start(mac.python, "-m", "podling", "ui", f"--port={free_ports(1)[0]}") as ui:
        try:
            page = ui.stdout.readline().split()[-1]
            eventually(link.exists, 60, lambda: "the browser")
            with urllib.request.urlopen(link.read_text().strip(), timeout=60) as response:
                assert response.url == page
        finally:
            ui.terminate()


@pytest.mark.ci_root
def test_the_store_serves_and_syncs_its_log_fully(mac):
    clients, peers, http = (f"http://127.0.0.1:{port}" for port in free_ports(3))
    mac.environment["FULL_SYNCS"] = str(syncs := mac.home / "syncs")
    flags = (
        f"--listen-client-urls={clients} --listen-peer-urls={peers} --listen-metrics-urls={http}"
    )
    flags += f" --advertise-client-urls={clients}"

    def is_healthy():
        return json.loads(fetch_directly(f"{http}/health"))["health"] == "true"

    with mac.start(mac.python, "-m", "podling", "store", "--data-dir=d", *flags.split()) as store:
        try:
            eventually(is_healthy, 60, lambda: "the store")
        finally:
            store.terminate()
    assert store.returncode == 0
    if portable.IS_LINUX:  # Only the imitation keeps a record.
        logs = {str(path.stat().st_ino) for path in mac.home.glob("d/wal/*")}
        assert logs & set(syncs.read_text().split())


@pytest.mark.release
def test_simulations_the_help_and_the_doctor_run(mac):
    mac.podling("simulate store --seeds 1 --steps 50")
    mac.podling("simulate cluster --scenario jobs --seeds 1")
    assert "kubelet" in mac.podling("--help")  # This imports every command.
    assert "Linux VM" in mac.podling("doctor")


@pytest.mark.release
@pytest.mark.parametrize(
    "line",
    ["up --nodes 1", "up --max-nodes 4", "up --network 10.44.0.0/16", "runtime", "image list"],
)
def test_what_needs_real_nodes_is_refused_in_one_sentence(mac, line):
    [said] = mac.podling(line, fails=True).splitlines()
    assert said.endswith("needs Linux: run Podling in a Linux VM, such as Lima's")
    assert not mac.root.exists()


@pytest.mark.ci_root
def test_kind_creates_nothing_and_names_a_linux_vm(mac):
    kind = mac.podling("kind --path").strip()
    (mac.home / "kind.yaml").write_text(
        "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"
        "networking: {apiServerAddress: 127.0.0.1, apiServerPort: 11064}\n"
    )
    [said] = mac.run(kind, "create", "cluster", "--config", "kind.yaml", fails=True).splitlines()
    assert said.endswith("needs Linux: run Podling in a Linux VM, such as Lima's")
    assert "no nodes found" in mac.run(kind, "load", "docker-image", "web", fails=True)
    mac.run(kind, "delete", "cluster")  # A script's cleanup follows its failure.
    assert [*mac.home.glob(".podling-kind"), *mac.home.glob(".kube")] == []


@pytest.mark.release
@pytest.mark.parametrize(
    "start", ["import podling.__main__", "import podling.cli.entry as e; e.main()"]
)
def test_windows_is_told_to_use_wsl_2(start):
    windows = "import os, sys; del os.fork, os.uname; sys.modules.update(fcntl=None, pwd=None)"
    done = subprocess.run([sys.executable, "-c", f"{windows}; {start}"], capture_output=True)
    assert done.stderr == b"Error: Podling does not run on Windows itself: install it in WSL 2\n"
