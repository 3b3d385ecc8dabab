"""The guestbook's storage: keeps the entries in a file that its pods share.

GET  /entries         the newest entries first
POST /entries         one more, as {"name": ..., "text": ...}
GET  /healthz         whether it serves
"""

import asyncio
import json
import os
from collections import deque
from itertools import takewhile
from pathlib import Path

from aiohttp import web

ENTRIES_MAX = 1000
FIELD_MAX = 500
FILE = Path(os.environ.get("DATA", "."), "entries.jsonl")


def newest() -> list[dict[str, str]]:
    with FILE.open() as file:
        # Another pod may still be writing the last line.
        lines = deque(takewhile(lambda line: line.endswith("\n"), file), ENTRIES_MAX)
    return [json.loads(line) for line in reversed(lines)]


def append(entry: dict[str, str]) -> None:
    with FILE.open("a") as file:
        file.write(json.dumps(entry) + "\n")


async def list_entries(_: web.Request) -> web.Response:
    return web.json_response(await asyncio.to_thread(newest))


async def add_entry(request: web.Request) -> web.Response:
    try:
        entry = await request.json()
        name, text = str(entry["name"]).strip(), str(entry["text"]).strip()
    except (ValueError, KeyError, TypeError):
        raise web.HTTPBadRequest(text="send JSON with name and text") from None
    if not name or not text or max(len(name), len(text)) > FIELD_MAX:
        raise web.HTTPBadRequest(text=f"name and text: 1 to {FIELD_MAX} characters each")
    await asyncio.to_thread(append, {"name": name, "text": text})
    return web.Response(status=201)


async def healthy(_: web.Request) -> web.Response:
    return web.Response(text="ok")


def make_app() -> web.Application:
    app = web.Application()
    app.router.add_get("/entries", list_entries)
    app.router.add_post("/entries", add_entry)
    app.router.add_get("/healthz", healthy)
    return app


if __name__ == "__main__":
    FILE.touch()
    web.run_app(make_app(), host=os.environ["POD_IP"], port=int(os.environ["PORT"]))
