"""The effects of the fields that only a running kubelet reads."""

import asyncio
import json
from typing import Any

import grpc
from grpc_health.v1 import health, health_pb2, health_pb2_grpc

from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.probes.prober import Prober, Target
from tests.node.kubelet.fields.effects import flat
from tests.node.kubelet.virtual_node import VirtualNode, now, on_virtual_node


@on_virtual_node
async def history(
    node: VirtualNode,
    pod: Object,
    app: Object,
    seconds: int = 4,
    fails: Any = (0, 0),
    delete: bool = False,
    takes: float = 0,
) -> str:
    """Return what happens to `app` in which second. Commands fail in the interval `fails`."""
    node.runtime.execute = lambda *_: (int(fails[0] <= now() < fails[1]), "no")
    node.wire.delays["ExecSync"] = takes
    await node.run(pod, 0.3)
    first, steps, was_ready = node.runtime.container("web", "app").id, [], False
    if delete:
        await node.delete(seconds)
    for _ in range(0 if delete else seconds):
        status = await node.status(1)
        is_ready = any((c["type"], c["status"]) == ("Ready", "True") for c in status["conditions"])
        if is_ready != was_ready:
            steps.append((now(), "ready" if is_ready else status.get("reason", "unready")))
        was_ready = is_ready
    for time, method, request in node.wire.calls:
        if method == "ExecSync" and request.container_id == first:
            steps.append((time, "+".join(request.cmd)))
        elif method == "StopContainer" and request.container_id == first:
            steps.append((time, f"stop({request.timeout})"))
    return " ".join(f"{what}@{time:.0f}" for time, what in sorted(steps, key=lambda s: s[0]))


@on_virtual_node
async def created(
    node: VirtualNode, pod: Object, app: Object, see: str, recursive: bool = True
) -> Any:
    """Return a value of the CRI requests for `app`, or the Warning that says why there are none."""
    features = {"user_namespaces": True, "recursive_read_only_mounts": recursive}
    node.wire.answers["Status"] = cri.StatusResponse(
        status={
            "conditions": [{"type": f"{t}Ready", "status": True} for t in ("Runtime", "Network")]
        },
        runtime_handlers=[
            {"features": features},
            {"name": "other", "features": {"recursive_read_only_mounts": True}},
        ],
    )
    await node.create(kinds.RUNTIME_CLASS, "class", handler="other")
    await node.create(kinds.SERVICE, "db", spec={"ports": [{"port": 5}]})
    await node.start()
    handlers = (await node.client.get(kinds.NODE, "node-1"))["status"]["runtimeHandlers"]
    assert [each["name"] for each in handlers] == ["", "other"]
    debuggers = {"ephemeralContainers": pod["spec"].pop("ephemeralContainers", None)}
    await node.run(pod)
    if debuggers["ephemeralContainers"]:
        await node.client.patch(
            kinds.POD, "web", {"spec": debuggers}, "default", subresource="ephemeralcontainers"
        )
        await asyncio.sleep(5)
    if "app" not in node.runtime.running("web"):
        return await node.events(kind="Warning")
    config = node.runtime.container("web", "app").config
    (sandbox,) = node.wire.requests("RunPodSandbox")
    users = sandbox.config.linux.security_context.namespace_options.userns_options
    assert config.linux.security_context.namespace_options.userns_options == users
    assert all(m.uidMappings == users.uids == users.gids == m.gidMappings for m in config.mounts)
    found = {
        **flat(config.linux),
        **flat(config.mounts[0]),
        **{each.key: each.value.decode() for each in config.envs},
        "ids": [each.length for each in users.uids],
        "paths": [each.container_path for each in config.mounts],
        "handlers": [
            sandbox.runtime_handler,
            node.wire.requests("ImageStatus")[0].image.runtime_handler,
        ],
        "pulled": [each.image.image for each in node.wire.requests("PullImage")],
    }
    return [found.get(name) for name in see.split()]


def calls(pod: Object, app: Object, address: str = "127.0.0.1") -> list[Any]:
    """Return whether a probe or hook succeeds, and what a server gets. Its port stands for 8080."""
    return asyncio.run(_calls(app, address))


async def _calls(app: Object, address: str) -> list[Any]:
    lines, served = [], asyncio.Event()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while line := (await reader.readline()).decode().strip():
            lines.append(line.replace(str(port), "8080").partition("/1.")[0])
        writer.write(b"HTTP/1.1 204 OK\r\n\r\n")
        writer.close()
        served.set()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server, asyncio.timeout(60):
        port = server.sockets[0].getsockname()[1]
        app = json.loads(json.dumps(app).replace("8080", str(port)))
        prober, target = Prober(None), Target("id", app, address)
        if "lifecycle" in app:
            answer = await prober.run_hook(app["lifecycle"]["preStop"], target, 60)
        else:
            answer = await prober.ask(app["readinessProbe"], target, 60)
        if answer.success:
            await served.wait()
    return [answer.success, *lines]


def grpc_health(pod: Object, app: Object) -> list[Any]:
    async def ask() -> list[Any]:
        server, servicer = grpc.aio.server(), health.aio.HealthServicer()
        health_pb2_grpc.add_HealthServicer_to_server(servicer, server)
        await servicer.set("sick", health_pb2.HealthCheckResponse.NOT_SERVING)
        action = app["readinessProbe"]["grpc"] | {"port": server.add_insecure_port("127.0.0.1:0")}
        await server.start()
        try:
            answer = await Prober(None).ask({"grpc": action}, Target("id", app, "127.0.0.1"), 60)
        finally:
            await server.stop(None)
        return [answer.success, answer.output]

    return asyncio.run(ask())
