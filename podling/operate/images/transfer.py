"""Fetches an image from the agents of other machines. It blocks, so it runs in a thread."""

import http.client
import ssl
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

from podling.aiokit.files import durable_files, room
from podling.cluster.clients.agent_connection import AgentConnection
from podling.cluster.machines.roster import Machine
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.shared_store import SharedStore

CONNECT_SECONDS: Final = 3.0
SILENCE_SECONDS: Final = 15.0
CHUNK_BYTES: Final = 256 * 1024


class Unavailable(OSError):
    """No other machine has delivered a blob."""


@dataclass(frozen=True, slots=True)
class Transfer:
    store: SharedStore
    tls: ssl.SSLContext
    stopping: threading.Event

    def fetch(self, name: str, manifest: Descriptor, machines: Sequence[Machine]) -> None:
        """Get the blobs that the store lacks, and name the image. Raises InvalidImage, OSError."""
        store, sources = self.store, [*machines]
        try:
            with store.fetching():
                store.discard_if_damaged(manifest.digest)
                self._complete(manifest, [manifest], sources)
                config, *rest = store.blobs_of(manifest)
                store.discard_if_damaged(config.digest)
                self._complete(manifest, [config, *rest], sources)
                durable_files.sync_file_system(store.folder)
                store.name_copy(name, manifest)
        except Unavailable:
            raise  # The next attempt uses the blobs that are complete, unless a node sweeps them.
        except InvalidImage, OSError:
            with store.importing():  # This frees the disk.
                raise

    def _complete(
        self, manifest: Descriptor, blobs: Sequence[Descriptor], sources: list[Machine]
    ) -> None:
        missing = [*{blob.digest: blob for blob in blobs if not self._has(blob)}.values()]
        if missing:
            room.check(self.store.folder, sum(blob.size for blob in missing))
        reasons: list[str] = []
        while missing:
            if not sources:
                raise Unavailable(f"no machine delivers it ({'; '.join(reasons)})")
            address = sources[0].address
            connection = AgentConnection(address, self.tls, CONNECT_SECONDS, SILENCE_SECONDS)
            try:
                while missing:
                    self._download(connection, manifest, missing[0])
                    del missing[0]
            except (Unavailable, InvalidImage) as error:
                reasons.append(f"{sources.pop(0).name}: {error}")
            finally:
                connection.close()

    def _has(self, blob: Descriptor) -> bool:
        path = self.store.blob(blob.digest)
        return path.exists() and path.stat().st_size == blob.size

    def _download(
        self, connection: http.client.HTTPConnection, manifest: Descriptor, blob: Descriptor
    ) -> None:
        try:
            self._check_running()
            connection.request("GET", f"/v1/images/{manifest.digest}/{blob.digest}")
            response = connection.getresponse()
        except (OSError, http.client.HTTPException) as error:
            raise Unavailable(str(error)) from None
        with response:
            if response.status != HTTPStatus.OK or response.length != blob.size:
                raise Unavailable("it does not have it")
            with self.store.new_blob(blob.digest, durable=False) as file:
                while chunk := self._read(response):
                    room.check(self.store.folder, len(chunk))
                    file.write(chunk)
                if file.tell() != blob.size:
                    raise Unavailable("the transfer was cut")

    def _read(self, response: http.client.HTTPResponse) -> bytes:
        self._check_running()
        try:
            return response.read(CHUNK_BYTES)
        except (OSError, http.client.HTTPException) as error:
            raise Unavailable(f"the transfer was cut: {error}") from None

    def _check_running(self) -> None:
        if self.stopping.is_set():
            raise Unavailable("this machine is stopping")
