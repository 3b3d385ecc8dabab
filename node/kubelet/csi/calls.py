"""Connects to the Unix socket of a driver, and turns gRPC's errors into `DriverError`."""

import contextlib
import os
from collections.abc import AsyncIterator
from pathlib import Path

import grpc.aio

from podling.node.csipb.csi_pb2_grpc import NodeStub

Code = grpc.StatusCode

UNCERTAIN = frozenset(
    {
        Code.ABORTED,
        Code.CANCELLED,
        Code.DEADLINE_EXCEEDED,
        Code.RESOURCE_EXHAUSTED,
        Code.UNAVAILABLE,
    }
)
"""The codes after which the driver may still be working on the call."""
MESSAGE_MAX = 800
"""The most characters of a driver's error that are passed on, so that it fits into an Event."""
_OPTIONS = (
    # gRPC would share connections by their address, and descriptor numbers are reused.
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.default_authority", "localhost"),
    ("grpc.enable_http_proxy", 0),
)


class CsiError(Exception):
    """A volume cannot be mounted or unmounted at present. The message is meant for users."""


class DriverError(CsiError):
    """A call to a driver failed. The message has the form that Go programs print."""

    def __init__(self, code: grpc.StatusCode, details: str) -> None:
        name = code.name.title().replace("_", "")
        super().__init__(f"rpc error: code = {name} desc = {details[:MESSAGE_MAX]}")
        self.code = code

    @property
    def is_final(self) -> bool:
        return self.code not in UNCERTAIN


@contextlib.asynccontextmanager
async def connection(socket: Path) -> AsyncIterator[grpc.aio.Channel]:
    """Yield a new channel to `socket`. Failed calls on it raise DriverError.

    Calls are rare, so no connection is kept, and a restarted driver is reached at once. The socket
    is addressed through a descriptor, because its path may be longer than an address can be.
    """
    try:
        descriptor = os.open(socket, os.O_PATH)
    except OSError as error:
        raise DriverError(Code.UNAVAILABLE, f"cannot open {socket}: {error.strerror}") from None
    address = f"/proc/self/fd/{descriptor}"
    try:
        async with grpc.aio.insecure_channel(f"unix:{address}", _OPTIONS) as channel:
            yield channel
    except grpc.aio.AioRpcError as error:
        details = (error.details() or "").replace(address, str(socket))
        raise DriverError(error.code(), details) from None
    finally:
        os.close(descriptor)


@contextlib.asynccontextmanager
async def node_service(socket: Path) -> AsyncIterator[NodeStub]:
    """Like `connection`, for the driver's Node service."""
    async with connection(socket) as channel:
        yield NodeStub(channel)
