"""Implements the CRI calls about the runtime itself."""

import json
from collections.abc import Awaitable, Callable
from importlib import metadata

from podling.node.cripb import api_pb2 as cri
from podling.node.isolation_levels import Feature, default_level
from podling.node.network.address_pool import NetworkError
from podling.node.network.pod_network import PodNetwork
from podling.node.runtime.cri import levels
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.shim_client import ShimClient


class NodeCalls:
    """Implements CRI's methods about the runtime itself. Each may raise CriError."""

    def __init__(self, shim: ShimClient, network: PodNetwork) -> None:
        self._shim = shim
        self._network = network
        self._features = cri.StatusResponse()
        self._features_of: object = None
        """What `_features` was computed from. A kubelet asks for them every few seconds."""

    def unary(self) -> list[Callable[..., Awaitable[object]]]:
        return [self.Version, self.Status, self.RuntimeConfig, self.UpdateRuntimeConfig]

    async def Version(self, request: cri.VersionRequest) -> cri.VersionResponse:
        return cri.VersionResponse(
            version="0.1.0",
            runtime_name="podling",
            runtime_version=metadata.version("podling"),
            runtime_api_version="v1",
        )

    async def Status(self, request: cri.StatusRequest) -> cri.StatusResponse:
        """Return the runtime's status and handlers.

        If verbose, `info["capabilities"]` is JSON with `mount_namespace` (`root`, `user` or
        `none`), `mount_namespace_reason` (why it is `none`), `cgroup_controllers`,
        `cgroup_reason` and `levels` (the features that each isolation level lacks).
        """
        response = cri.StatusResponse()
        response.CopyFrom(self._current_features())
        response.status.conditions.extend(
            [
                _condition("RuntimeReady", "ShimUnreachable", self._shim.check()),
                _condition("NetworkReady", "NetworkNotConfigured", self._network.trouble),
            ]
        )
        if request.verbose:
            offered = levels.available(self._shim.capabilities, self._network.has_namespaces)
            response.info["capabilities"] = json.dumps(
                {**self._shim.capabilities, "levels": offered}
            )
        return response

    def _current_features(self) -> cri.StatusResponse:
        facts = self._shim.capabilities, self._network.has_namespaces
        if facts != self._features_of:
            offered = levels.available(*facts)
            handlers = [
                _handler(one, offered[one or default_level(offered)]) for one in ("", *offered)
            ]
            features = cri.RuntimeFeatures(supplemental_groups_policy=True)
            self._features = cri.StatusResponse(runtime_handlers=handlers, features=features)
            self._features_of = facts
        return self._features

    async def RuntimeConfig(self, request: cri.RuntimeConfigRequest) -> cri.RuntimeConfigResponse:
        return cri.RuntimeConfigResponse(
            linux=cri.LinuxRuntimeConfiguration(cgroup_driver=cri.CGROUPFS)
        )

    async def UpdateRuntimeConfig(
        self, request: cri.UpdateRuntimeConfigRequest
    ) -> cri.UpdateRuntimeConfigResponse:
        cidrs = request.runtime_config.network_config.pod_cidr
        if cidrs:
            try:
                self._network.configure(cidrs.split(","))
            except NetworkError as error:
                raise CriError("invalid_argument", str(error)) from None
        return cri.UpdateRuntimeConfigResponse()


def _handler(name: str, lacking: list[Feature]) -> cri.RuntimeHandler:
    features = cri.RuntimeHandlerFeatures(
        recursive_read_only_mounts=Feature.NAMESPACES not in lacking,
        user_namespaces=Feature.USER_NAMESPACE not in lacking,
    )
    return cri.RuntimeHandler(name=name, features=features)


def _condition(name: str, reason: str, trouble: str) -> cri.RuntimeCondition:
    return cri.RuntimeCondition(
        type=name, status=not trouble, reason=reason if trouble else "", message=trouble
    )
