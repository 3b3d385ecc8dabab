"""Sends etcd requests on behalf of users."""

from typing import Any

import grpc
import grpc.aio

from podling.controlplane.etcdpb import auth_pb2, auth_pb2_grpc, rpc_pb2
from tests.controlplane.store.etcd.clients import Client
from tests.controlplane.store.members import PATIENCE

READ, WRITE, READWRITE = range(3)


class Users:
    """Asks on behalf of users, and gives answers as text."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.auth: Any = auth_pb2_grpc.AuthStub(client.channel)
        self.tokens: dict[str, str] = {}

    async def login(self, name: str, password: str) -> str:
        request = auth_pb2.AuthenticateRequest(name=name, password=password)
        try:
            self.tokens[name] = (await self.auth.Authenticate(request)).token
        except grpc.aio.AioRpcError as error:
            return f"{error.code().name}: {error.details()}"
        return "OK"

    def metadata(self, user: str) -> tuple[tuple[str, str], ...]:
        return (("token", self.tokens[user]),) if user else ()

    async def ask(self, user: str, method: Any, request: Any) -> str:
        """`OK` and what the answer says, or what it is refused with."""
        try:
            answer = await method(request, metadata=self.metadata(user), timeout=PATIENCE)
        except grpc.aio.AioRpcError as error:
            return f"{error.code().name}: {error.details()}"
        answer.header.Clear()
        return " ".join(["OK", *str(answer).removeprefix("header {\n}\n").split()])

    async def change(self, user: str, method: str, /, **fields: Any) -> str:
        method_of = getattr(self.auth, method)
        prefix = "" if method.startswith("Auth") else "Auth"
        request = getattr(auth_pb2, f"{prefix}{method}Request")(**fields)
        return await self.ask(user, method_of, request)

    async def grant(self, role: str, kind: int, key: bytes, range_end: bytes = b"") -> str:
        permission = auth_pb2.Permission(permType=kind, key=key, range_end=range_end)  # type: ignore[arg-type]
        return await self.change("", "RoleGrantPermission", name=role, perm=permission)

    async def put(self, user: str, key: bytes, **options: Any) -> str:
        request = rpc_pb2.PutRequest(key=key, value=b"1", **options)
        return await self.ask(user, self.client.kv.Put, request)

    async def get(self, user: str, key: bytes, range_end: bytes = b"") -> str:
        request = rpc_pb2.RangeRequest(key=key, range_end=range_end, count_only=True)
        return await self.ask(user, self.client.kv.Range, request)

    async def delete(self, user: str, key: bytes, range_end: bytes = b"", **options: Any) -> str:
        request = rpc_pb2.DeleteRangeRequest(key=key, range_end=range_end, **options)
        return await self.ask(user, self.client.kv.DeleteRange, request)

    async def txn(self, user: str, compare: list[Any], then: list[Any]) -> str:
        request = rpc_pb2.TxnRequest(compare=compare, success=then)
        return await self.ask(user, self.client.kv.Txn, request)
