"""The objects that end-to-end tests of CSI drivers create."""

import json
from pathlib import Path

from tests.machines.lan import HOME

DRIVER = "disk.test"
REPOSITORY = Path(__file__).resolve().parents[2]
STORAGE = f"{HOME}/storage"
SOCKET = f"/var/lib/kubelet/plugins/{DRIVER}/csi.sock"
COUNT_STARTS = "echo >> /data/starts; wc -l < /data/starts; exec sleep 1000000"


def named(api_version, kind, name, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def storage_object(kind, name, **fields):
    return named("storage.k8s.io/v1", kind, name, **fields)


def workload(kind, name, pod_spec, **fields):
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": pod_spec}
    spec = {"selector": {"matchLabels": labels}, "template": template, **fields}
    return named("apps/v1", kind, name, spec=spec)


def driver(**options):
    """The tests' driver on every node, with the paths that a published driver would name."""
    words = [DRIVER, "/var/lib/kubelet", STORAGE, "$(NODE)"]
    options = {"mounts": True, "attach": True} | options
    container = {
        "name": "driver",
        "image": "python",
        "command": ["python", "-m", "tests.csi.driver", *words, json.dumps(options)],
        "env": [
            {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
            {"name": "PYTHONPATH", "value": str(REPOSITORY)},
        ],
        "securityContext": {"privileged": True},
        "volumeMounts": [
            {"name": "kubelet", "mountPath": words[1], "mountPropagation": "Bidirectional"},
            {"name": "storage", "mountPath": STORAGE},
        ],
    }
    volumes = [
        {"name": "kubelet", "hostPath": {"path": words[1], "type": "Directory"}},
        {"name": "storage", "hostPath": {"path": STORAGE, "type": "DirectoryOrCreate"}},
    ]
    return [
        storage_object("CSIDriver", DRIVER, spec={"attachRequired": options["attach"]}),
        workload("DaemonSet", "driver", {"containers": [container], "volumes": volumes}),
    ]


def sidecar(name, *arguments):
    """A Deployment of the image `name` that talks to the tests' driver on its node."""
    directory = str(Path(SOCKET).parent)
    container = {
        "name": name,
        "image": name,
        "args": ["--csi-address=/csi/csi.sock", *arguments],
        "volumeMounts": [{"name": "socket", "mountPath": "/csi"}],
    }
    volume = {"name": "socket", "hostPath": {"path": directory, "type": "DirectoryOrCreate"}}
    spec = {"serviceAccountName": name, "containers": [container], "volumes": [volume]}
    return workload("Deployment", name, spec)


def claim_spec(storage_class, size="1Gi", **fields):
    return {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": storage_class,
        "resources": {"requests": {"storage": size}},
        **fields,
    }


def claim(name, storage_class, size="1Gi", **fields):
    return named(
        "v1", "PersistentVolumeClaim", name, spec=claim_spec(storage_class, size, **fields)
    )


def existing_volume(name):
    """A PersistentVolume of the tests' driver and its claim, both with the volume's ID as name."""
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "csi": {"driver": DRIVER, "volumeHandle": name},
    }
    return [named("v1", "PersistentVolume", name, spec=spec), claim(name, "", volumeName=name)]


def counter_spec(**fields):
    """A pod that prints how many times a container has started on the volume `data`."""
    container = {
        "name": "main",
        "image": "busybox",
        "command": ["sh", "-c", COUNT_STARTS],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    # On a busy machine, a restarted node may be away for long enough to have its pods evicted.
    taints = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")
    tolerations = [{"key": key, "operator": "Exists", "effect": "NoExecute"} for key in taints]
    spec = {"containers": [container], "terminationGracePeriodSeconds": 1}
    return spec | {"tolerations": tolerations} | fields


def counter(name, claim_name="", **fields):
    """Without a claim, it counts in an emptyDir."""
    source = (
        {"persistentVolumeClaim": {"claimName": claim_name}} if claim_name else {"emptyDir": {}}
    )
    return named(
        "v1", "Pod", name, spec=counter_spec(volumes=[{"name": "data"} | source], **fields)
    )


def counter_set(name, claim_fields):
    template = {"metadata": {"name": "data"}, "spec": claim_fields}
    return workload("StatefulSet", name, counter_spec(), volumeClaimTemplates=[template])
