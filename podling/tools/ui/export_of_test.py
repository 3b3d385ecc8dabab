"""The timeline of one test, which the pytest plugin exports if the test fails."""

import asyncio
import contextlib
import hashlib
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.layout import Layout
from podling.kube.client import kubeconfig
from podling.kube.objects.meta import Object
from podling.tools.ui import export, session
from podling.tools.ui.views.timeline.following import WRITERS, Shown

SECONDS: Final = 5.0
NEVER: Final = (1 << 62) - 1
"""A revision that is never reached. A subscription from it turns recording on, but stays silent."""
NAME_MAX: Final = 120


class Recording:
    """Keeps a cluster recording writers and causes, from its construction until `close`."""

    def __init__(self, api: AdminClient, config: Path) -> None:
        """Raises LauncherError or ApiError if the cluster does not respond."""
        self._config = kubeconfig.load(config)
        self._layout = layout = session.own_layout(self._config, Layout.at(config.parent))
        namespaces = api.request("GET", "/api/v1/namespaces?limit=1", timeout=SECONDS)
        self._after = int(namespaces["metadata"]["resourceVersion"])
        self._connections = contextlib.ExitStack()
        urls = [api.url] if layout is None else session.replica_urls(layout).values()
        for url in urls:
            connection = AdminClient(url, api.tls).connect(SECONDS)
            self._connections.callback(connection.close)
            with contextlib.suppress(OSError):  # An earlier test may have stopped the replica.
                connection.request("GET", f"{WRITERS}?follow=true&after={NEVER}")
                # The first line says that the recording has begun.
                self._connections.enter_context(connection.getresponse()).readline()

    def export(
        self, directory: Path, test: str, shown: Shown = dict, drills: Object | None = None
    ) -> Path:
        """Write the timeline so far, and return its file. Raises LauncherError or OSError."""
        directory.mkdir(parents=True, exist_ok=True)
        name = re.sub(r"[^A-Za-z0-9_]+", "-", test).strip("-")[-NAME_MAX:]
        digest = hashlib.sha256(test.encode(errors="replace")).hexdigest()[:8]
        path = directory / f"{name}-{digest}.html"
        work = export.write(
            self._config,
            self._layout,
            path,
            title=test,
            after=self._after,
            shown=shown,
            drills=drills,
        )
        with ThreadPoolExecutor(1) as thread:  # This thread may be running an event loop.
            thread.submit(asyncio.run, work).result()
        return path

    def close(self) -> None:
        self._connections.close()
