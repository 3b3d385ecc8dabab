"""An image of the installed busybox, and a configuration with which containerd needs no other."""

import subprocess

from tests.machines.lan import Machine
from tests.node.images import made_images

IMAGE = "test.local/busybox:1"
CONTAINERD = f"""
version = 2
root = "/mnt/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{IMAGE}"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {{bin_dir = "/usr/lib/cni", conf_dir = "/mnt/cni"}}
"""


def write_image(machine: Machine) -> None:
    """Write IMAGE to the directory `image`."""
    applets = subprocess.check_output(["busybox", "--list"], text=True).split()
    links = {
        name: made_images.link(f"bin/{name}", "busybox") for name in applets if name != "busybox"
    }
    layers = [
        made_images.programs("busybox"),
        made_images.layer({**links, "www/index.html": b"hello"}),
    ]
    made_images.write_layout(
        machine.home / "image",
        {IMAGE: made_images.image(layers, Cmd=["sleep", "inf"], Env=["PATH=/bin"])},
    )
