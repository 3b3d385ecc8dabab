#!/usr/bin/env python3
"""Count the function calls of an API server for one write, with the default audit log and
encryption, and without webhooks or policies.

    benchmarks/write_calls.py [--baseline CHECKOUT]

Calls of Python and of built-in functions are counted, from the HTTP request to the watch cache.
The store is in memory, so a real replica makes more calls, and the ratio is an upper bound. With
--baseline, the same requests also go to the code of another checkout.
"""

import argparse
import asyncio
import cProfile
import http.client
import importlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from prometheus_client import CollectorRegistry

from podling.aiokit import ids
from podling.aiokit.clock import system_wall_clock
from podling.controlplane.apiserver.api_core_config import ApiCoreConfig
from podling.controlplane.apiserver.api_server import (
    ApiServer,
    ApiServerConfig,
    ApiServerDependencies,
)
from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.authentication.config import AuthenticationConfig
from podling.controlplane.apiserver.frontends.http_server import HttpServerConfig
from podling.simulate.memory_storage import MemoryStorage  # Every baseline has this older path.

BATCHES, COUNT = 9, 20
BASE = "/api/v1/namespaces/default"
CONTAINER = {"name": "main", "image": "busybox", "ports": [{"containerPort": 80}]}
WRITES = {
    "create a Pod": ("POST", "pods", {"spec": {"containers": [CONTAINER]}}),
    "patch a Pod's status": ("PATCH", "pods/{}/status", {"status": {"phase": "Running"}}),
    "create a ConfigMap": ("POST", "configmaps", {"data": {"key": "value"}}),
    "create a Secret": ("POST", "secrets", {"stringData": {"key": "value"}}),
}


def protection(folder: Path) -> dict[str, Any]:
    """Return the settings of a new cluster, unless this is a checkout that lacks them."""
    if "audit" not in ApiCoreConfig.__dataclass_fields__:
        return {}
    audit, keyring, keys = (
        importlib.import_module(f"podling.{name}")
        for name in (
            "controlplane.apiserver.audit.audit_log",
            "controlplane.apiserver.encryption.keyring",
            "cluster.secret_keys",
        )
    )
    (folder / "keys").write_text(keys.first_file())
    return {
        "audit": audit.AuditConfig(file=audit.LogFileConfig(folder / "audit")),
        "encryption": keyring.EncryptionFile(folder / "keys"),
    }


def send(connection: http.client.HTTPConnection, write: str, names: range) -> None:
    method, path, content = WRITES[write]
    media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": "Bearer token", "Content-Type": media_type, "User-Agent": "bench"}
    for name in map("o{}".format, names):
        body = json.dumps({"metadata": {"name": name, "labels": {"app": "a"}}, **content})
        connection.request(method, f"{BASE}/{path.format(name)}", body.encode(), headers)
        response = connection.getresponse()
        text = response.read()
        assert response.status < 300, text


async def count(folder: Path) -> dict[str, float]:
    users = token_file.parse(token_file.hashed("token,admin,1,system:masters"))
    core = ApiCoreConfig(
        "0",
        "10.0.0.0/24",
        authentication=AuthenticationConfig(static_tokens=users),
        disabled_plugins=frozenset({"ServiceAccount"}),
        **protection(folder),
    )
    server = ApiServer(
        ApiServerConfig(core, HttpServerConfig(None, "127.0.0.1"), None),
        MemoryStorage(),
        ApiServerDependencies(
            system_wall_clock, ids.random_uuid, ids.system_rng(), CollectorRegistry(), print
        ),
    )
    await server.start()
    await server.core.ready()
    connection = http.client.HTTPConnection("127.0.0.1", server.http.port)
    in_thread, calls = asyncio.get_running_loop().run_in_executor, {}
    for write in WRITES:
        totals = []
        for first in range(0, BATCHES * COUNT, COUNT):
            with cProfile.Profile() as profile:
                await in_thread(None, send, connection, write, range(first, first + COUNT))
            totals.append(sum(each.callcount for each in profile.getstats()))
        # The median leaves out the first batch, which fills caches, and those with periodic work.
        calls[write] = statistics.median(totals) / COUNT
    connection.close()
    await server.stop()
    return calls


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", type=Path, metavar="CHECKOUT")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        calls = asyncio.run(count(Path(folder)))
    if options.json:
        print(json.dumps(calls))
        return
    before = {}
    if options.baseline:
        environment = os.environ | {"PYTHONPATH": str(options.baseline)}
        command = sys.executable, __file__, "--json"
        before = json.loads(subprocess.check_output(command, env=environment))
    for write, now in calls.items():
        ratio = (
            f", {now / before[write]:.3f} times the {before[write]:.0f} of the baseline"
            if before
            else ""
        )
        print(f"{write}: {now:.0f} calls{ratio}")


if __name__ == "__main__":
    main()
