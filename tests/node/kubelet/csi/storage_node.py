"""A kubelet with the tests' CSI driver. The test does the work of the control plane."""

import base64

from podling.kube import kinds
from podling.kube.objects import csi_volumes, volumes
from podling.kube.objects.errors import NotFound
from podling.node.kubelet.csi.context import CsiTimings
from tests.csi.driver import Driver
from tests.node.kubelet.builders import pod
from tests.node.kubelet.node_harness import NODE

DRIVER = "disk.example.com"
QUICK = CsiTimings(
    registration=0.05, first_retry=0.01, last_retry=0.05, expansion=0.02, republish=0.02
)
STAGE, PUBLISH = "NodeStageVolume", "NodePublishVolume"
UNPUBLISH, UNSTAGE = "NodeUnpublishVolume", "NodeUnstageVolume"


class StorageNode:
    def __init__(self, node):
        self._node = node
        self.root = node.config.root_directory
        self.drivers = []

    def __getattr__(self, name):
        return getattr(self._node, name)

    def driver(self, name=DRIVER, **options):
        """Return a driver that is not started yet."""
        self.drivers.append(Driver(name, self.root, self.directory / name, **options))
        return self.drivers[-1]

    async def install(self, spec=None, name=DRIVER, **options):
        """Create a CSIDriver, by default without attachment, and register its driver."""
        spec = {"attachRequired": options.get("attach", False), **(spec or {})}
        await self.client.create(kinds.CSI_DRIVER, {"metadata": {"name": name}, "spec": spec})
        driver = self.driver(name, **options)
        await self.start(driver)
        return driver

    async def start(self, driver):
        await driver.start()
        await self.until(lambda: driver.registered, "the driver to register")

    async def restart_kubelet(self):
        await self.stop_kubelet()
        await self.ready()

    async def claim(self, name="data", csi=None, **spec):
        """Create a bound claim `name` with the PersistentVolume `pv-NAME`, whose handle is NAME."""
        common = {"accessModes": spec.pop("accessModes", ["ReadWriteOnce"])}
        common["volumeMode"] = spec.pop("volumeMode", "Filesystem")
        size = {"storage": "1Gi"}
        claim = await self.client.create(
            kinds.PERSISTENT_VOLUME_CLAIM,
            {
                "metadata": {"name": name, "annotations": {volumes.BIND_COMPLETED: "yes"}},
                "spec": {**common, "volumeName": f"pv-{name}", "resources": {"requests": size}},
            },
            "default",
        )
        owner = {"namespace": "default", "name": name, "uid": claim["metadata"]["uid"]}
        source = {"driver": DRIVER, "volumeHandle": name, **(csi or {})}
        spec = {**common, "capacity": size, "claimRef": owner, "csi": source, **spec}
        await self.client.create(
            kinds.PERSISTENT_VOLUME, {"metadata": {"name": f"pv-{name}"}, "spec": spec}
        )
        await self.set_claim_status({"phase": "Bound", "capacity": size}, name)

    async def set_claim_status(self, status, name="data"):
        await self.client.patch(
            kinds.PERSISTENT_VOLUME_CLAIM, name, {"status": status}, "default", subresource="status"
        )

    async def claim_status(self, name="data"):
        return (await self.client.get(kinds.PERSISTENT_VOLUME_CLAIM, name, "default"))["status"]

    async def secret(self, name, **entries):
        data = {key: base64.b64encode(value).decode() for key, value in entries.items()}
        await self.client.create(
            kinds.SECRET, {"metadata": {"name": name}, "data": data}, "default"
        )
        return {"name": name, "namespace": "default"}

    async def create_pod(self, name="web", source=None, use=None, **spec):
        """Create a pod with one volume `v`, by default of the claim `data`."""
        source = source or {"persistentVolumeClaim": {"claimName": "data"}}
        use = use or {"volumeMounts": [{"name": "v", "mountPath": "/data"}]}
        volume = {"name": "v", **source}
        return await self.create(pod(name=name, container=use, volumes=[volume], **spec))

    async def run(self, name="web", source=None, **spec):
        await self.create_pod(name, source, **spec)
        return await self.until_running(name)

    async def delete(self, name="web", **options):
        await self.client.delete(kinds.POD, name, "default", **options)

    async def remove(self, name="web"):
        await self.delete(name)
        await self.until_gone(name)

    async def until_message(self, reason, name="web"):
        """Wait for an Event with this reason, and return its message."""

        async def message():
            for event in (await self.client.list(kinds.EVENT)).items:
                if (event["reason"], event["involvedObject"]["name"]) == (reason, name):
                    return event["message"]
            return None

        return await self.until(message, f"an Event {reason} about {name}")

    async def until_equal(self, read, expected):
        async def holds():
            return await read() == expected

        await self.until(holds, f"{read.__name__} to be {expected}")

    async def node_object(self):
        return await self.client.get(kinds.NODE, NODE)

    async def listed_drivers(self):
        try:
            return (await self.client.get(kinds.CSI_NODE, NODE))["spec"].get("drivers") or []
        except NotFound:
            return None

    async def in_use(self):
        return (await self.node_object())["status"].get("volumesInUse", [])

    async def request_attachment(self, handle="data"):
        name = csi_volumes.attachment_name(DRIVER, handle, NODE)
        source = {"persistentVolumeName": f"pv-{handle}"}
        spec = {"attacher": DRIVER, "nodeName": NODE, "source": source}
        await self.client.create(
            kinds.VOLUME_ATTACHMENT, {"metadata": {"name": name}, "spec": spec}
        )

        async def attached():
            return (await self.client.get(kinds.VOLUME_ATTACHMENT, name))["status"].get("attached")

        await self.until(attached, "the attacher")

    async def report_attached(self, handle="data"):
        attached = [{"name": csi_volumes.unique_name(DRIVER, handle), "devicePath": ""}]
        patch = {"status": {"volumesAttached": attached}}
        await self.client.patch(kinds.NODE, NODE, patch, subresource="status")

    def leftovers(self):
        """Return the records, staging directories and pod directories that exist."""
        patterns = "csi/*", "plugins/kubernetes.io/csi/*.*/*", "plugins/**/pv-*", "pods/*"
        return [path for pattern in patterns for path in self.root.glob(pattern)]

    async def until_clean(self):
        await self.until(lambda: not self.leftovers(), "nothing to be left on the node")
