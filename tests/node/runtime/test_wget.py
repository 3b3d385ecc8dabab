"""The `wget` of the stand-ins for busybox and alpine takes timeouts, which Debian's lacks."""

import os
import shutil
import socket
import subprocess
from contextlib import ExitStack
from dataclasses import replace

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.official_images.catalogue import IMAGES
from podling.node.runtime.official_images.stand_in import StandIn

pytestmark = pytest.mark.also_as_root

HEAD = b"HTTP/1.0 200 OK\r\n\r\n"
PATIENCE = 60


@pytest.fixture
def wget(tmp_path):
    """Start a download, and return its process and the server's end of its connection."""
    if not shutil.which("busybox"):
        pytest.skip("needs busybox")

    def start(*options, image="busybox", accepts=True):
        StandIn(IMAGES[image], cri.ContainerConfig(), tmp_path, os.environ["PATH"]).mount()
        server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        server.settimeout(PATIENCE)
        url = "http://{}:{}".format(*server.getsockname())
        command = [tmp_path / "bin/wget", "-qO-", url, *options]
        process = subprocess.Popen(command, env={}, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        stack.enter_context(process)
        if not accepts:
            return process, None
        connection = stack.enter_context(server.accept()[0])
        connection.settimeout(PATIENCE)
        return process, connection

    with ExitStack() as stack:
        yield start


def result(process):
    return *process.communicate(timeout=PATIENCE), process.returncode


@pytest.mark.parametrize(
    "options", ["", "-T 90", "-T090", "-qT 90", "-qT90", "--timeout 90", "--timeout=90", "-T 0"]
)
def test_a_timeout_is_accepted_and_other_arguments_are_kept(wget, options):
    process, connection = wget("-U", "-T", *options.split(), "--header", "A: b  *", image="alpine")
    assert {b"User-Agent: -T", b"A: b  *"} <= set(connection.recv(999).splitlines())
    connection.sendall(HEAD + b"page")
    connection.close()
    assert result(process) == (b"page", b"", 0)


def test_a_failure_keeps_its_message_and_status(wget):
    process, connection = wget("-T90")
    connection.sendall(b"HTTP/1.0 404 No\r\n\r\n")
    assert result(process) == (b"", b"wget: server returned error: HTTP/1.0 404 No\n", 1)


@pytest.mark.ci
def test_a_silent_server_times_out(wget):
    process, _ = wget("--timeout=1", accepts=False)
    assert result(process) == (b"", b"wget: download timed out\n", 1)


def test_a_signal_ends_the_download(wget):
    process, _ = wget("-T900")
    process.terminate()
    assert result(process)[2]


@pytest.mark.release
def test_only_silence_counts_toward_the_timeout(wget):
    process, connection = wget("-T3")
    connection.sendall(HEAD)
    for _ in range(20):
        connection.sendall(b"x")
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(0.2)
    assert result(process) == (b"x" * 20, b"wget: download timed out\n", 1)


@pytest.mark.release
def test_a_slow_reader_of_the_output_causes_no_timeout(wget):
    process, connection = wget("-T2")
    connection.sendall(HEAD + bytes(100_000))
    connection.shutdown(socket.SHUT_WR)
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(3)
    assert result(process) == (bytes(100_000), b"", 0)


def test_a_node_without_busybox_keeps_its_own_wget(tmp_path):
    config = cri.ContainerConfig()
    StandIn(replace(IMAGES["busybox"], programs=("absent",)), config, tmp_path, "").mount()
    assert not config.mounts and not config.envs
