"""Loads ahead what an API server would load on first use: strategies, and the tables of types."""

import asyncio
from functools import cache

from podling.controlplane.apiserver.resources.built_in import built_in
from podling.controlplane.apiserver.strategies import StrategyConfig
from podling.controlplane.apiserver.strategies.built_in import import_all
from podling.kube import kinds
from podling.kube.encoding.protobuf_encoder import has_message

WRITTEN_AT_START = frozenset(
    {
        kinds.CLUSTER_ROLE, kinds.CLUSTER_ROLE_BINDING, kinds.CONFIG_MAP, kinds.ENDPOINT_SLICE,
        kinds.ENDPOINTS, kinds.FLOW_SCHEMA, kinds.LEASE, kinds.NAMESPACE, kinds.NODE, kinds.POD,
        kinds.ROLE, kinds.ROLE_BINDING, kinds.SERVICE, kinds.SERVICE_ACCOUNT,
    }
)  # fmt: skip
"""The tables of other kinds are built on first use, because most clusters never need them."""
START_SECONDS = 2.0


def build_after_start() -> None:
    """A running server must not depend on files that an upgrade may replace."""
    asyncio.get_running_loop().call_later(START_SECONDS, build)


@cache
def build() -> None:
    """Call this before a fork, so that the processes share the result."""
    import_all()
    has_message(kinds.POD.api_version, kinds.POD.kind)
    for resource in built_in(StrategyConfig()):
        if resource.kind in WRITTEN_AT_START:
            resource.schema.empty()
