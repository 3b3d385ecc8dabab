"""The Identity and Controller services of the tests' driver, for real sidecars."""

import hashlib

from grpc import StatusCode

from tests.csi.storage import GIB, Refusal, Violation, access_of, require

CAPACITY = 100 * GIB
MUTABLE_PARAMETERS = {"speed"}


class ControllerService:
    def __init__(self, name, storage, options):
        self._name = name
        self._storage = storage
        self._options = options

    def GetPluginInfo(self, state, request):
        return {"name": self._name, "vendor_version": "1"}

    def GetPluginCapabilities(self, state, request):
        services = ["CONTROLLER_SERVICE"]
        if self._options.topology:
            services.append("VOLUME_ACCESSIBILITY_CONSTRAINTS")
        capabilities = [{"service": {"type": name}} for name in services]
        return {"capabilities": [*capabilities, {"volume_expansion": {"type": "ONLINE"}}]}

    def Probe(self, state, request):
        """An empty response means that the driver is ready."""

    def ControllerGetCapabilities(self, state, request):
        names = ["CREATE_DELETE_VOLUME", "GET_CAPACITY", "EXPAND_VOLUME", "MODIFY_VOLUME"]
        if self._options.attach:
            names.append("PUBLISH_UNPUBLISH_VOLUME")
        if "SINGLE_NODE_MULTI_WRITER" in self._options.capabilities:
            names.append("SINGLE_NODE_MULTI_WRITER")
        return {"capabilities": [{"rpc": {"type": name}} for name in names]}

    def CreateVolume(self, state, request):
        require(request, "name", "volume_capabilities")
        for capability in request.volume_capabilities:
            access_of(capability)
        _check_mutable(request)
        if request.HasField("volume_content_source"):
            raise Refusal(StatusCode.INVALID_ARGUMENT, "the driver cannot copy volumes")
        sizes, places = request.capacity_range, request.accessibility_requirements
        size = sizes.required_bytes or min(GIB, sizes.limit_bytes or GIB)
        volume_id = "vol-" + hashlib.sha256(request.name.encode()).hexdigest()[:12]
        if volume_id not in state["volumes"] and size > _available(state):
            raise Refusal(StatusCode.RESOURCE_EXHAUSTED, f"{_available(state)} bytes are left")
        volume = self._storage.add(
            state,
            volume_id,
            size,
            parameters=dict(request.parameters),
            mutable=dict(request.mutable_parameters),
            topology=[dict(place.segments) for place in [*places.preferred, *places.requisite][:1]],
        )
        fits = sizes.required_bytes <= volume["size"] <= (sizes.limit_bytes or CAPACITY)
        if not fits or volume["parameters"] != dict(request.parameters):
            raise Refusal(StatusCode.ALREADY_EXISTS, f"a different {request.name} exists")
        return {
            "volume": {
                "volume_id": volume_id,
                "capacity_bytes": volume["size"],
                "volume_context": volume["parameters"],
                "accessible_topology": [{"segments": place} for place in volume["topology"]],
            }
        }

    def DeleteVolume(self, state, request):
        require(request, "volume_id")
        if volume := state["volumes"].get(request.volume_id):
            if volume["attached"] or volume["staged"] or volume["published"]:
                raise Refusal(StatusCode.FAILED_PRECONDITION, "the volume is in use")
            self._storage.remove(state, request.volume_id)

    def ControllerPublishVolume(self, state, request):
        require(request, "volume_id", "node_id", "volume_capability")
        _, mode = access_of(request.volume_capability)
        context = self._storage.attach(state, request.volume_id, request.node_id, mode)
        return {"publish_context": context}

    def ControllerUnpublishVolume(self, state, request):
        require(request, "volume_id")
        self._storage.detach(state, request.volume_id, request.node_id)

    def ValidateVolumeCapabilities(self, state, request):
        require(request, "volume_id", "volume_capabilities")
        self._storage.find(state, request.volume_id)
        return {"confirmed": {"volume_capabilities": request.volume_capabilities}}

    def GetCapacity(self, state, request):
        return {"available_capacity": _available(state)}

    def ControllerExpandVolume(self, state, request):
        require(request, "volume_id", "capacity_range")
        volume = self._storage.find(state, request.volume_id)
        if request.capacity_range.required_bytes - volume["size"] > _available(state):
            raise Refusal(StatusCode.OUT_OF_RANGE, f"{_available(state)} bytes are left")
        volume["size"] = max(volume["size"], request.capacity_range.required_bytes)
        on_node = "EXPAND_VOLUME" in self._options.capabilities
        return {"capacity_bytes": volume["size"], "node_expansion_required": on_node}

    def ControllerModifyVolume(self, state, request):
        require(request, "volume_id")
        if not request.mutable_parameters:
            raise Violation(StatusCode.INVALID_ARGUMENT, "mutable_parameters is required")
        volume = self._storage.find(state, request.volume_id)
        _check_mutable(request)
        volume["mutable"] |= request.mutable_parameters


def _available(state):
    return max(CAPACITY - sum(volume["size"] for volume in state["volumes"].values()), 0)


def _check_mutable(request):
    if unknown := set(request.mutable_parameters) - MUTABLE_PARAMETERS:
        raise Refusal(StatusCode.INVALID_ARGUMENT, f"unknown parameters: {sorted(unknown)}")
