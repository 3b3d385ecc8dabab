"""examples/in-user-mode-linux gives a job in a default container real images."""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from subprocess import DEVNULL, PIPE

import pytest

from tests import manifests
from tests.places.bundle import CHECKOUT
from tests.places.catalog import PLACES
from tests.places.visit import visit
from tests.twin.nodes import image
from tests.waiting import eventually

pytestmark = [
    pytest.mark.release,
    pytest.mark.e2e,
    pytest.mark.skipif(not shutil.which("linux.uml"), reason="needs the package user-mode-linux"),
]

SCRIPT = CHECKOUT / "examples/in-user-mode-linux"
JOB = """
podling up --replicas 1 --nodes 1 --network loopback --timings upstream --timeout 600s
podling image load image.tar
podling kubectl apply -f pod.json
podling kubectl wait --for=jsonpath={.status.phase}=Succeeded pod/shop --timeout=300s
podling kubectl logs shop -c server >result
"""
WITHOUT_DELEGATION = """
echo +cpu +memory >/sys/fs/cgroup/cgroup.subtree_control
mkdir /sys/fs/cgroup/login
echo $$ >/sys/fs/cgroup/login/cgroup.procs
chown 1000 ~
podling="setpriv --reuid=1000 --regid=1000 --clear-groups podling"
$podling up --replicas 1 --nodes 1 --timings upstream --timeout 600s
$podling kubectl apply -f pod.json
$podling kubectl wait --for=condition=Ready pod/shop --timeout=300s
$podling kubectl exec shop -- cat /sys/fs/cgroup/{memory,cpu}.max /proc/1/cgroup >result
"""
SERVER = """
import os, socket
server = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
server.bind("/shared/socket")
token = open("/var/run/secrets/kubernetes.io/serviceaccount/token").read()
print(server.recv(9).decode(), socket.gethostname(), os.environ["BAKED"], token.count("."))
print(socket.create_server(("", 80)).getsockname()[0] == os.environ["POD_IP"])
socket.create_connection(("kubernetes.default", 443))
"""
CLIENT = """
import socket, time
client = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
while client.connect_ex("/shared/socket"):
    time.sleep(0.1)
client.send(b"hello")
"""


@pytest.fixture
def folder():
    with tempfile.TemporaryDirectory(suffix=" job") as name:
        os.chmod(name, 0o777)
        yield Path(name)


@pytest.fixture
def container(folder):
    with visit(PLACES["container-user"], [folder]) as prefix:
        yield prefix


@pytest.mark.timeout(1200)
def test_containers_of_a_real_image_have_a_token_a_network_and_a_shared_volume(container, folder):
    image.write(folder / "image.tar", "")
    common = {
        "image": f"{image.NAME}:plain",
        "volumeMounts": [{"name": "v", "mountPath": "/shared"}],
    }
    server = common | {"name": "server", "command": ["python3", "-c", SERVER]}
    client = common | {"name": "client", "command": ["python3", "-c", CLIENT]}
    volumes = [{"name": "v", "emptyDir": {}}]
    pod = manifests.pod("shop", server, client, volumes=volumes, restartPolicy="Never")
    (folder / "pod.json").write_text(json.dumps(pod))
    subprocess.run([*container, SCRIPT, "bash", "-ec", JOB], check=True)
    assert (folder / "result").read_text() == "hello shop image 2\nTrue\n"


@pytest.mark.timeout(1200)
def test_on_cgroup_v2_an_ordinary_user_s_pod_finds_its_limits_at_the_top(container, folder):
    """The guest has that version, whichever this machine has."""
    limits = {"limits": {"memory": "64Mi", "cpu": "500m"}}
    sleeper = {"name": "c", "image": "busybox", "command": ["sleep", "600"], "resources": limits}
    (folder / "pod.json").write_text(json.dumps(manifests.pod("shop", sleeper)))
    subprocess.run([*container, SCRIPT, "bash", "-ec", WITHOUT_DELEGATION], check=True)
    assert (folder / "result").read_text() == f"{64 << 20}\n50000 100000\n0::/\n"


@pytest.mark.parametrize(
    ("end", "status"), [("sleep 600 & exit 7", 7), ("kill -KILL $$", 137)], ids=["exit", "killed"]
)
def test_the_job_gets_its_arguments_and_returns_its_output_and_status(container, end, status):
    text = 'it\'s "$(text)"\n`and` \\'
    job = f'echo "$0"; echo "$TEXT" >/dev/stderr; seq 20000; {end}'
    command = [*container, f"TEXT={text}", SCRIPT, "bash", "-c", job, text]
    ran = subprocess.run(command, stdout=PIPE, text=True, check=False)
    assert ran.returncode == status
    assert ran.stdout == "".join(f"{line}\n" for line in (text, text, *range(1, 20001)))


@pytest.mark.parametrize(("victim", "status"), [("$!", 143), ("-9 $(pgrep -o linux.uml)", 125)])
def test_nothing_is_left_of_a_job_that_is_cut_short(container, victim, status):
    script = f"""
        {SCRIPT} sh -c 'touch started; sleep 600' &
        until [ -e started ]; do kill -0 $!; sleep 0.1; done
        kill {victim}
        wait $!"""
    assert subprocess.call([*container, "bash", "-ec", script]) == status
    left = [*container, "sh", "-c", "pgrep -r D,R,S,T,t 'linux.uml|tail' || ls -d /tmp/uml.*"]
    eventually(lambda: subprocess.call(left, stdout=DEVNULL) != 0, 60, lambda: "the guest remains")
