"""Builds the tables of types once, in the fork server, so that every API server inherits them."""

from podling.controlplane.apiserver.resources.built_in import built_in
from podling.controlplane.apiserver.strategies import StrategyConfig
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


def build() -> None:
    has_message(kinds.POD.api_version, kinds.POD.kind)
    for resource in built_in(StrategyConfig()):
        if resource.kind in WRITTEN_AT_START:
            resource.schema.empty()
