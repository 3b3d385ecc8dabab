#!/usr/bin/env python3
"""Benchmark the time from saving a file to the new answer, under `podling image watch`.

    benchmarks/edit_loop.py [--runs 10]

The program is a web server that ignores SIGTERM, behind a Service. Its own start is measured
outside the cluster, because every edit includes it.
"""

import argparse
import contextlib
import http.client
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from measuring import fresh_cluster, report

SECONDS_MAX = 60.0
PORT = 8000
SERVER = """
import signal, sys
from wsgiref.simple_server import make_server

def app(environment, respond):
    respond("200 OK", [])
    return [b"VERSION"]

signal.signal(signal.SIGTERM, signal.SIG_IGN)
make_server(sys.argv[1], int(sys.argv[2]), app).serve_forever()
"""
CASES = {
    "a Deployment": ("Deployment", None),
    "a Deployment with a readiness probe": ("Deployment", {"tcpSocket": {"port": PORT}}),
    "a StatefulSet": ("StatefulSet", None),
    "a bare pod": ("Pod", None),
}


def save(project: Path) -> str:
    """Replace the program as an editor does, and return what it now answers."""
    version = str(time.time_ns())
    (project / "app.py~").write_text(SERVER.replace("VERSION", version))
    (project / "app.py~").rename(project / "app.py")
    return version


def time_to_answer(host: str, port: int, version: str) -> float:
    began = time.perf_counter()
    while time.perf_counter() - began < SECONDS_MAX:
        connection = http.client.HTTPConnection(host, port, timeout=0.1)
        with (
            contextlib.closing(connection),
            contextlib.suppress(OSError, http.client.HTTPException),
        ):
            connection.request("GET", "/")
            if connection.getresponse().read().decode() == version:
                return time.perf_counter() - began
        time.sleep(0.01)
    raise SystemExit("the new version did not answer")


def own_start(project: Path) -> float:
    with socket.create_server(("127.0.0.1", 0)) as free:
        host, port = free.getsockname()
    version, command = save(project), [sys.executable, "app.py", host, str(port)]
    with subprocess.Popen(command, cwd=project, stderr=subprocess.DEVNULL) as server:
        try:
            return time_to_answer(host, port, version)
        finally:
            server.kill()


def edits(project: Path, kind: str, probe: Any, runs: int) -> list[float]:
    labels = {"app": "shop"}
    metadata = {"name": "shop", "labels": labels}
    spec: Any = {"containers": [{"name": "shop", "image": "shop", "readinessProbe": probe}]}
    if kind != "Pod":
        template = {"metadata": {"labels": labels}, "spec": spec}
        spec = {"selector": {"matchLabels": labels}, "template": template}
    group = "api/v1" if kind == "Pod" else "apis/apps/v1"
    service = {"metadata": metadata, "spec": {"selector": labels, "ports": [{"port": PORT}]}}
    with fresh_cluster(1, 1) as cluster:
        image = [
            Path(sys.executable).with_name("podling"),
            "--dir",
            cluster.launcher.layout.root,
            "image",
        ]
        command = [sys.executable, "app.py", "0.0.0.0", str(PORT)]
        subprocess.check_output([*image, "map", "shop", "--project", project, "--", *command])
        version = save(project)
        cluster.api.request(
            "POST",
            f"/{group}/namespaces/default/{kind.lower()}s",
            {"metadata": metadata, "spec": spec},
        )
        created = cluster.api.request("POST", "/api/v1/namespaces/default/services", service)
        host = created["spec"]["clusterIP"]
        time_to_answer(host, PORT, version)
        log = project / "watch.log"
        with log.open("w") as output, subprocess.Popen([*image, "watch"], stdout=output) as watch:
            try:
                while "watching" not in log.read_text() and watch.poll() is None:
                    time.sleep(0.1)
                return [time_to_answer(host, PORT, save(project)) for _ in range(runs)]
            finally:
                watch.terminate()


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--runs", type=int, default=10)
    runs = parser.parse_args().runs
    with tempfile.TemporaryDirectory(prefix="podling-") as scratch:
        starts = [own_start(Path(scratch)) for _ in range(runs)]
        report("the program's own start", starts, "s")
        for name, (kind, probe) in CASES.items():
            report(name, edits(Path(scratch), kind, probe, runs), "s")


if __name__ == "__main__":
    main()
