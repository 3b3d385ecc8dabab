"""The guestbook's frontend: a page with a form, in front of `storage`, found by its DNS name."""

import html
import os
import socket
from collections.abc import AsyncIterator

from aiohttp import ClientError, ClientSession, ClientTimeout, TCPConnector, web

PAGE = """<!doctype html>
<html lang="en"><meta charset="utf-8"><title>Guestbook</title>
<style>body {{ font: 1.1em sans-serif; max-width: 40em; margin: 2em auto; padding: 0 1em }}
input {{ font: inherit; padding: .3em }} small {{ color: #777 }}</style>
<h1>Guestbook</h1>
<form method="post">
<input name="name" placeholder="your name" required maxlength="500">
<input name="text" placeholder="what you want to say" required maxlength="500" size="30">
<button>Sign</button>
</form>
<ul>{entries}</ul>
<small>served by {pod} on {node}</small>
</html>
"""

session = web.AppKey("session", ClientSession)


def storage_url() -> str:
    """Find the storage by DNS name, or by its Service's variables if there is no cluster DNS."""
    try:
        socket.getaddrinfo("storage", None)
    except OSError:
        host = os.environ.get("STORAGE_SERVICE_HOST", "storage")
        return f"http://{host}:{os.environ.get('STORAGE_SERVICE_PORT', '6380')}"
    return "http://storage:6380"


async def show(request: web.Request) -> web.Response:
    try:
        async with request.app[session].get("/entries") as response:
            entries = await response.json()
    except (ClientError, TimeoutError) as error:
        raise web.HTTPServiceUnavailable(text=f"storage does not answer: {error}") from None
    items = "".join(
        f"<li><b>{html.escape(entry['name'])}</b>: {html.escape(entry['text'])}</li>"
        for entry in entries
    )
    pod, node = os.environ.get("POD_NAME", "?"), os.environ.get("NODE_NAME", "?")
    return web.Response(
        text=PAGE.format(entries=items, pod=pod, node=node), content_type="text/html"
    )


async def sign(request: web.Request) -> web.Response:
    form = await request.post()
    entry = {"name": str(form.get("name", "")), "text": str(form.get("text", ""))}
    try:
        async with request.app[session].post("/entries", json=entry) as response:
            if response.status != 201:
                raise web.HTTPBadRequest(text=await response.text())
    except (ClientError, TimeoutError) as error:
        raise web.HTTPServiceUnavailable(text=f"storage does not answer: {error}") from None
    raise web.HTTPSeeOther("/")


async def ready(_: web.Request) -> web.Response:
    return web.Response(text="ok")


async def client(app: web.Application) -> AsyncIterator[None]:
    # A connection that is kept would stay with its storage pod, even while that one shuts down.
    connector = TCPConnector(force_close=True)
    timeout = ClientTimeout(total=5)
    async with ClientSession(storage_url(), connector=connector, timeout=timeout) as app[session]:
        yield


def make_app() -> web.Application:
    app = web.Application()
    app.cleanup_ctx.append(client)
    app.router.add_get("/", show)
    app.router.add_post("/", sign)
    app.router.add_get("/readyz", ready)
    return app


if __name__ == "__main__":
    # On SIGTERM, this finishes the requests that it has begun.
    web.run_app(make_app(), host=os.environ["POD_IP"], port=int(os.environ["PORT"]))
