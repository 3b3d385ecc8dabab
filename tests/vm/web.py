"""A web server and its client in a real image. As a program, this writes the image into a tree."""

import sys
from pathlib import Path

from tests import manifests
from tests.e2e.echo_pods import service
from tests.node.images import made_images
from tests.vm.machine import Machine

IMAGE = "example.com/web:1"
PAGE = "served from the image"


def write_image(tree: Path):
    files = {"bin/busybox": (tree / "usr/bin/busybox").read_bytes(), "www/page": PAGE.encode()}
    command = ["/bin/busybox", "httpd", "-f", "-p", "8080", "-h", "/www"]
    image = made_images.image([made_images.layer(files)], Cmd=command, User="999")
    made_images.write_layout(tree / "opt/image", {IMAGE: image})


def deploy(machine: Machine, user: str):
    """Create two pods that listen on the same port, and a Service for the one named `web`."""
    machine.run("podling image load /opt/image", user)
    pods = [
        manifests.pod(name, image=IMAGE, labels={"name": name}, terminationGracePeriodSeconds=1)
        for name in ("web", "client")
    ]
    machine.apply(*pods, service("web", 8080), user=user)


def in_pod(name: str, command: str) -> str:
    return f"podling kubectl exec {name} -- /bin/busybox {command}"


def wait_for_page(machine: Machine, user: str):
    """Wait until both pods get the page by the name of the Service."""
    for name in ("client", "web"):
        fetch = in_pod(name, "wget -qO- http://web:8080/page")
        machine.until(f"{fetch} | grep '{PAGE}'", user)


if __name__ == "__main__":
    write_image(Path(sys.argv[1]))
