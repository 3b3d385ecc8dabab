"""The private parts of aiohttp that Podling relies on. If one is renamed, setting or overriding it
would silently do nothing."""

import asyncio
import inspect

import aiohttp
from aiohttp import helpers, web
from aiohttp.client_proto import ResponseHandler
from aiohttp.http_writer import StreamWriter


def parameters(function):
    return list(inspect.signature(function).parameters)[1:]


async def test_the_hooks_of_the_client_exist():
    connector = aiohttp.TCPConnector()
    async with aiohttp.ClientSession(connector=connector) as session:
        assert session._retry_connection is True
        assert isinstance(connector._factory(), ResponseHandler)
    assert "self._retry_connection" in inspect.getsource(aiohttp.ClientSession._request)
    assert "self._factory" in inspect.getsource(aiohttp.TCPConnector)
    assert parameters(aiohttp.TCPConnector._create_connection) == ["req", "traces", "timeout"]
    assert "self._create_connection(" in inspect.getsource(aiohttp.BaseConnector.connect)
    assert {"abort", "close"} <= vars(ResponseHandler).keys()
    ResponseHandler(loop=asyncio.get_running_loop())


def test_the_hooks_of_the_server_exist():
    assert parameters(web.RequestHandler.handle_error) == ["request", "status", "exc", "message"]
    assert "self.handle_error" in inspect.getsource(web.RequestHandler)
    assert helpers.rfc822_formatted_time().endswith(" GMT")
    assert hasattr(web.BaseRequest, "writer")
    for name in ("output_size", "write_headers", "send_headers", "write_eof", "drain"):
        assert hasattr(StreamWriter, name), name
