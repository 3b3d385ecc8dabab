"""Calls a webhook. Error texts never include its URL or its response, which may be secret."""

import os
from http import HTTPStatus
from typing import Final
from urllib.parse import urlsplit

import aiohttp

from podling import __version__
from podling.aiokit.web.http_proxies import proxy_for

SECONDS: Final = 10.0


def is_valid(url: str) -> bool:
    try:
        parts = urlsplit(url)
        has_server = bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False
    return has_server and parts.scheme in ("http", "https") and url.isprintable() and " " not in url


async def call(url: str, message: object = None, seconds: float = SECONDS) -> str:
    """POST a message to a webhook, or send a GET if there is no message. Return why the call
    failed, or "".

    A redirect is a failure: following it would drop the message, or hand it to somebody else.
    """
    try:
        async with (
            aiohttp.ClientSession(
                timeout=aiohttp.ClientTimeout(total=seconds),
                headers={"User-Agent": f"podling/{__version__}"},
                proxy=proxy_for(url, os.environ),
            ) as session,
            session.request(
                "GET" if message is None else "POST", url, json=message, allow_redirects=False
            ) as response,
        ):
            status = response.status
    except TimeoutError:
        return f"it did not answer within {seconds:g} s"
    except (aiohttp.ClientError, OSError, ValueError) as error:
        return _why(error)
    if HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
        return ""
    if HTTPStatus.MULTIPLE_CHOICES <= status < HTTPStatus.BAD_REQUEST:
        return f"it answered {status}, and redirects are not followed"
    return f"it answered {status}"


def _why(error: Exception) -> str:
    match error:
        case aiohttp.ClientConnectorDNSError():
            return "its name could not be resolved"
        case aiohttp.ClientConnectorCertificateError():
            return "its certificate is not trusted"
        case aiohttp.ClientSSLError():
            return "the TLS handshake failed"
        case OSError(errno=int(number)):
            return f"the connection failed: {os.strerror(number)}"
    return f"the request failed with {type(error).__name__}"
