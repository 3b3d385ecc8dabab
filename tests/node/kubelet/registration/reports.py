"""What a kubelet knows about its node."""

from podling.node.kubelet.registration.node_object import READY, Machine, NodeReport

MACHINE = Machine("arm64", "linux", "6.1", "Debian", "machine", "boot", 3, 2**33, 2**40)
REPORT = NodeReport("n", MACHINE, {"cpu": "3"}, {"cpu": "2"}, (), 0, "r://1", "v1", READY)
LABELS = {
    "kubernetes.io/hostname": "n",
    "kubernetes.io/os": "linux",
    "kubernetes.io/arch": "arm64",
    "beta.kubernetes.io/os": "linux",
    "beta.kubernetes.io/arch": "arm64",
}
