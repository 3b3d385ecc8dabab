"""A KMS v2 plugin on a Unix socket, whose keys are in memory."""

import asyncio
import os
from collections import Counter
from contextlib import asynccontextmanager

import grpc.aio
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from podling.controlplane.kmspb import kms_pb2, kms_pb2_grpc


class Plugin(kms_pb2_grpc.KeyManagementServiceServicer):
    def __init__(self, folder):
        self.endpoint = f"unix://{folder}/kms.sock"
        self.calls = Counter()
        self.hangs = False
        self._key = AESGCM(os.urandom(32))

    @asynccontextmanager
    async def running(self):
        server = grpc.aio.server()
        kms_pb2_grpc.add_KeyManagementServiceServicer_to_server(self, server)
        server.add_insecure_port(self.endpoint)
        await server.start()
        try:
            yield
        finally:
            await server.stop(None)

    async def Status(self, request, context):
        self.calls["Status"] += 1
        if self.hangs:
            await asyncio.Event().wait()
        return kms_pb2.StatusResponse(version="v2", healthz="ok", key_id="one")

    async def Encrypt(self, request, context):
        self.calls["Encrypt"] += 1
        nonce = os.urandom(12)
        return kms_pb2.EncryptResponse(
            ciphertext=self._key.encrypt(nonce, request.plaintext, None),
            key_id="one",
            annotations={"nonce.example.com": nonce},
        )

    async def Decrypt(self, request, context):
        self.calls["Decrypt"] += 1
        nonce = request.annotations["nonce.example.com"]
        return kms_pb2.DecryptResponse(plaintext=self._key.decrypt(nonce, request.ciphertext, None))
