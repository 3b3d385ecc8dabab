"""Scenarios of the allocation of devices to ResourceClaims."""

from tests.twin.objects import pod, thing
from tests.twin.steps import become, create, delete, relabel, scenario

DRIVER = "$NS.example.com"


def _selectors(expression):
    return [{"cel": {"expression": expression}}]


def _gpus(*sockets, **where):
    """Return a class, and a slice with a device for each of `sockets`."""
    devices = [
        {"name": f"gpu-{number}", "attributes": {"socket": {"int": socket}}}
        for number, socket in enumerate(sockets)
    ]
    pool = {"name": "pool", "generation": 1, "resourceSliceCount": 1}
    offer = {"driver": DRIVER, "pool": pool, "devices": devices} | (where or {"nodeName": "node-a"})
    own = {"selectors": _selectors(f"device.driver == '{DRIVER}'")}
    return thing("DeviceClass", "$NS", spec=own), thing("ResourceSlice", "$NS", spec=offer)


def _exactly(**fields):
    return {"exactly": {"deviceClassName": "$NS", **fields}}


def _having(condition):
    return _exactly(selectors=_selectors(f"device.attributes['{DRIVER}'].{condition}"))


def _claim(name, request, **fields):
    devices = {"requests": [{"name": "gpu", **request}], **fields}
    return thing("ResourceClaim", name, spec={"devices": devices})


def _user(name):
    return pod(name, resourceClaims=[{"name": "gpu", "resourceClaimName": name}])


@scenario(placement=True)
def devices_by_selector_and_constraint():
    pair = _claim("pair", _exactly(count=2), constraints=[{"matchAttribute": f"{DRIVER}/socket"}])
    yield create(*_gpus(0, 1, 1), pair, _claim("one", _having("socket == 1")))
    yield create(_user("pair"))
    yield create(_user("one"))
    yield delete("Pod/pair")


@scenario(placement=True)
def devices_of_the_second_choice():
    choices = [{"name": f"take-{n}", "deviceClassName": "$NS", "count": n} for n in (2, 1)]
    yield create(*_gpus(0), _claim("one", {"firstAvailable": choices}))
    yield create(_user("one"))


@scenario()
def devices_on_the_network():
    yield create(*_gpus(0, 0, allNodes=True), _claim("all", _exactly(allocationMode="All")))
    yield create(_user("all"))
    yield delete("ResourceClaim/all")
    yield become("exit:0")


@scenario(placement=True)
def devices_for_an_administrator():
    yield relabel("Namespace/$NS", **{"resource.kubernetes.io/admin-access": "true"})
    yield create(*_gpus(0), _claim("one", _exactly()), _claim("admin", _exactly(adminAccess=True)))
    yield create(_user("one"))
    yield create(_user("admin"))


@scenario()
def device_selector_fails():
    yield create(*_gpus(0), _claim("one", _having("absent == 1")))
    yield create(_user("one"))


@scenario()
def generated_claim_is_deleted():
    template = thing("ResourceClaimTemplate", spec={"spec": _claim("", _exactly())["spec"]})
    uses = [{"name": "gpu", "resourceClaimTemplateName": "web"}]
    yield create(template)
    yield create(pod("one", resourceClaims=uses, schedulerName="none"))
    yield delete("ResourceClaim/*")
