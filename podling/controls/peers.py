"""Lets one replica ask the others for a path below `/podling/v1/`."""

import asyncio
from collections.abc import Mapping
from http import HTTPStatus
from urllib.parse import parse_qsl

import orjson

from podling.cluster.identity import tls
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import roster
from podling.cluster.state.cluster_file import Cluster, ReplicaEntry
from podling.controlplane.apiserver.rest.controls import PREFIX
from podling.kube.client.http_transport import HttpTransport
from podling.kube.client.transport import HttpRequest, TransportError
from podling.kube.objects.meta import Object

TIMEOUT_SECONDS = 3.0


class Peers:
    """The replicas other than `name`. No connection stays open between calls."""

    def __init__(self, layout: Layout, cluster: Cluster, name: str) -> None:
        self._layout = layout
        self._cluster = cluster
        self._name = name

    async def ask(self, path: str) -> Mapping[str, Object | None]:
        """Map the name of each replica to its answer, or to None if it gave none."""
        replicas = roster.all_replicas(self._layout, self._cluster)
        others = [each for each in replicas if each.name != self._name]
        answers = await asyncio.gather(*(self._ask(each, path) for each in others))
        return {each.name: answer for each, answer in zip(others, answers, strict=True)}

    async def _ask(self, replica: ReplicaEntry, target: str) -> Object | None:
        path, _, query = target.partition("?")
        request = HttpRequest("GET", PREFIX + path, dict(parse_qsl(query)))
        transport = HttpTransport([replica.api_url], tls.client_context(self._layout, ADMIN))
        try:
            response = await transport.request(request, timeout=TIMEOUT_SECONDS)
        except TransportError:
            return None
        finally:
            await transport.close()
        return orjson.loads(response.body) if response.status == HTTPStatus.OK else None
