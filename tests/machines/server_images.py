"""Images that behave like the official ones of servers, and a real registry that serves them."""

import glob
import http.client
import json
import os
from contextlib import closing
from pathlib import Path

from podling.node.images import descriptors
from podling.node.runtime.official_images import stand_in
from podling.node.runtime.official_images.catalogue import IMAGES
from tests.node.images import made_images
from tests.waiting import eventually

REGISTRY = "127.0.0.1:5000"
NEEDED = {
    "nginx": ["/var/lib/nginx", "/etc/nginx/mime.types"],
    "httpd": ["/usr/lib/apache2/modules/mod_[adm]*", "/etc/mime.types", "/lib/*/libgcc_s.so.1"],
    "node": ["/usr/share/nodejs/**"],
    "python": ["/usr/lib/python3.*/**/*.py", "/usr/lib/python3.*/lib-dynload/*"],
    "redis": ["/usr/bin/redis-cli"],
    "postgres": [
        "/usr/lib/postgresql/*/bin/*", "/usr/lib/postgresql/*/lib/[dp][il]*.so",
        "/usr/lib/postgresql/*/lib/libpqwalreceiver.so",
        "/usr/share/postgresql/**", "/usr/lib/locale/C.utf8/**", "/usr/share/zoneinfo/UTC",
    ],
}  # fmt: skip
"""What an image takes from Debian's packages, beside its main program."""
TOOLS = "sh awk bash cat chmod chown find grep id locale mkdir mktemp rm sed setpriv sort stat"


def image_of(name: str, program: str) -> made_images.MadeImage:
    """An image laid out like the official one, with the programs of this machine in it."""
    official = IMAGES[name]
    files: dict[str, made_images.Entry | None] = dict.fromkeys(
        ("run", *official.directories, *official.volumes)
    )
    for tree in (stand_in.FILES / "shared", stand_in.FILES / name):
        for path in filter(Path.is_file, tree.rglob("*")):
            files[str(path.relative_to(tree))] = (
                path.read_text().replace("@PROGRAM@", program).encode()
            )
    for link, targets in {**official.links, "bin/python": "/usr/bin/python3"}.items():
        files[link] = made_images.link(link, targets.partition(":")[0])
    user, number = official.account or ("nobody", 65534)
    files["etc/passwd"] = f"root:x:0:0::/:\n{user}:x:{number}:{number}::/:\n".encode()
    files["etc/group"] = f"root:x:0:\n{user}:x:{number}:\n".encode()
    needed = [path for pattern in NEEDED[name] for path in glob.glob(pattern, recursive=True)]
    variables = {"PATH": f"/bin:/usr/bin:{os.path.dirname(program)}", **official.environment}
    if official.data_variable:
        variables[official.data_variable] = official.data_directory
    return made_images.image(
        [
            made_images.programs(*TOOLS.split()),
            made_images.copies(program, *needed),
            made_images.layer(files),
        ],
        Entrypoint=official.entrypoint,
        Cmd=official.command,
        Env=[f"{key}={value}" for key, value in variables.items()],
        WorkingDir=official.working_directory,
        StopSignal=official.stop_signal,
    )


def serve(machine, images):
    """Start Debian's docker-registry on the machine's loopback, and push the images by name."""
    config = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": "/run/registry"}},
        "http": {"addr": REGISTRY},
    }
    machine.root(
        f"""echo '{json.dumps(config)}' >/run/registry.yaml
        docker-registry serve /run/registry.yaml >/run/registry.log 2>&1 &"""
    )
    eventually(lambda: bool(machine.call(_request, "GET", "/v2/")), 60, lambda: "the registry")
    for name, made in images.items():
        machine.call(_push, *name.split(":"), made)


def _push(repository, tag, made):
    for digest, blob in made.blobs.items():
        location = _request("POST", f"/v2/{repository}/blobs/uploads/").headers["Location"]
        _request("PUT", f"{location}&digest={digest}", blob)
    _request("PUT", f"/v2/{repository}/manifests/{tag}", made.manifest, descriptors.MANIFEST)


def _request(method, path, body=None, kind="application/octet-stream"):
    with closing(http.client.HTTPConnection(REGISTRY, timeout=60)) as connection:
        connection.request(method, path, body, {"Content-Type": kind})
        response = connection.getresponse()
        assert response.status < 300, response.read()
        return response
