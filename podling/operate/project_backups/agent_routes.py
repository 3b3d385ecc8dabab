"""The machine agent's side of `machines`. The caller must have authorized the administrator."""

from typing import Final

from aiohttp import web

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.cluster.layout import Layout
from podling.operate.project_backups import machines
from podling.operate.volumes import restore_uploads

BODY_MAX: Final = 4 << 20


async def handle(layout: Layout, request: web.Request) -> web.Response:
    body, names = await request.clone(client_max_size=BODY_MAX).read(), request.match_info
    if request.method == "POST":
        # The body is sent after this returns, so the request's deadline does not limit it.
        return web.Response(body=machines.filling(layout, body))
    if request.method == "DELETE":
        await in_own_thread(restore_uploads.remove, layout, names["uid"])
        return web.json_response({})
    arguments = layout, names["uid"], names["digest"], int(request.query.get("offset", "")), body
    return web.json_response(await in_own_thread(restore_uploads.write, *arguments))
