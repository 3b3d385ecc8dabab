"""A KMS v2 plugin that keeps the key of a cluster's Secrets in Vault's transit engine.

    vault secrets enable transit && vault write -f transit/keys/podling
    VAULT_ADDR=... VAULT_TOKEN=... python vault_plugin.py /run/podling/kms.sock podling
    podling encryption rotate --kms-endpoint unix:///run/podling/kms.sock

The token needs `read` on transit/keys/KEY, and `update` on transit/encrypt/KEY and
transit/decrypt/KEY. Whoever can connect to the socket can decrypt, so only its owner may.
"""

import base64
import json
import os
import ssl
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import grpc

from podling.controlplane.kmspb import kms_pb2, kms_pb2_grpc

VAULT_SECONDS = 2.5


class VaultPlugin(kms_pb2_grpc.KeyManagementServiceServicer):
    def __init__(self, key: str) -> None:
        self._key = key
        self._address, self._token = os.environ["VAULT_ADDR"], os.environ["VAULT_TOKEN"]
        self._tls = ssl.create_default_context(cafile=os.environ.get("VAULT_CACERT"))

    def Status(self, request, context):
        version = self._ask(context, "keys")["latest_version"]
        return kms_pb2.StatusResponse(version="v2", healthz="ok", key_id=f"{self._key}:v{version}")

    def Encrypt(self, request, context):
        answer = self._ask(
            context, "encrypt", plaintext=base64.b64encode(request.plaintext).decode()
        )
        return kms_pb2.EncryptResponse(
            ciphertext=answer["ciphertext"].encode(), key_id=f"{self._key}:v{answer['key_version']}"
        )

    def Decrypt(self, request, context):
        answer = self._ask(context, "decrypt", ciphertext=request.ciphertext.decode())
        return kms_pb2.DecryptResponse(plaintext=base64.b64decode(answer["plaintext"]))

    def _ask(self, context: grpc.ServicerContext, operation: str, **body: str) -> dict:
        request = urllib.request.Request(
            f"{self._address.rstrip('/')}/v1/transit/{operation}/{self._key}",
            json.dumps(body).encode() if body else None,
        )
        request.add_unredirected_header("X-Vault-Token", self._token)
        try:
            with urllib.request.urlopen(request, None, VAULT_SECONDS, context=self._tls) as answer:
                return json.load(answer)["data"]
        except OSError as error:
            context.abort(grpc.StatusCode.UNAVAILABLE, f"Vault: {error}")


def main(socket: str, key: str) -> None:
    os.umask(0o077)
    server = grpc.server(ThreadPoolExecutor(4))
    kms_pb2_grpc.add_KeyManagementServiceServicer_to_server(VaultPlugin(key), server)
    server.add_insecure_port(f"unix:{socket}")
    server.start()
    server.wait_for_termination()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
