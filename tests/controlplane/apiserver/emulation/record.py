"""Records how a real kube-apiserver responds to the cases, in `recorded/1.MINOR.json`.

KUBERNETES_PROGRAMS=DIRECTORY python -m tests.controlplane.apiserver.emulation.record
"""

import asyncio
import json
import tempfile
from pathlib import Path

import aiohttp

from tests import referee
from tests.controlplane.apiserver.emulation import cases

RECORDED = Path(__file__).with_name("recorded")


async def record(real):
    connector = aiohttp.TCPConnector(ssl=real.context)
    async with aiohttp.ClientSession(f"https://{real.host}:{real.port}", connector=connector) as s:

        async def ask(method, url, body=None, **headers):
            named = {name.replace("_", "-"): value for name, value in headers.items()}
            verb = method.replace("WATCH", "GET")
            async with s.request(verb, url, json=body, headers=named) as reply:
                has_json = verb == method and reply.content_type == "application/json"
                return reply.status, reply.headers, await reply.json() if has_json else {}

        await ask("POST", "/api/v1/namespaces", {"metadata": {"name": "default"}})
        minor = (await ask("GET", "/version"))[2]["gitVersion"].split(".")[1]
        return minor, await cases.observe(ask)


if __name__ == "__main__":
    FLAG = "--disable-admission-plugins=ServiceAccount"
    with tempfile.TemporaryDirectory() as at, referee.running_referee(Path(at), FLAG) as running:
        minor, seen = asyncio.run(record(running))
    lines = (f"{json.dumps(key)}: {json.dumps(one, sort_keys=True)}" for key, one in seen.items())
    RECORDED.mkdir(exist_ok=True)
    (RECORDED / f"1.{minor}.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")
