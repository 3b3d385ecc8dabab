"""Nothing half-written runs after a cut transfer, a full disk or a power cut during a deploy.

Each machine has an ext4 disk on a loop device, whose power is cut as in `PoweredMachine`.
"""

import fcntl
import os
import shlex
import shutil
import struct
import subprocess
from pathlib import Path

import pytest

from podling.cluster.network.addresses import AGENT_PORT
from tests import manifests
from tests.e2e.powered_machine import COMMIT_JOURNAL, SHUTDOWN
from tests.machines.lan import HOME, ROOTLESS, until
from tests.waiting import eventually

pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not Path("/dev/loop-control").exists(), reason="there are no loop devices"),
    pytest.mark.skipif(not shutil.which("mkfs.ext4"), reason="mkfs.ext4 is not installed"),
    pytest.mark.parametrize("lan", [ROOTLESS], indirect=True),
]

# The check is in the pod's command, and never exits, so no restart can hide a bad start.
CHECK = "trap exit TERM; sha256sum --quiet -c sums && echo whole || echo damaged; sleep inf & wait"
DEPLOY = "podling deploy shop --timeout 90"
IMAGE = "podling kubectl -n shop get deploy worker -o 'jsonpath={..image}'"
STORE = ".podling/images"
NAMES = f"grep ref.name {STORE}/index.json"
PACKING = f"{STORE}/blobs/sha256/*"
UNPACKING = f"{STORE}/layers/.new-*/app/node_modules/1000"
HALFWAY = "-m connbytes --connbytes 1000000: --connbytes-dir both --connbytes-mode bytes"
STALL = f"INPUT -p tcp --sport {AGENT_PORT} {HALFWAY} -j DROP"
RESET = f"OUTPUT -p tcp --dport {AGENT_PORT} {HALFWAY} -j REJECT --reject-with tcp-reset"


def mount_disk(machine):
    """Also give the machine a new boot ID. Users may mount /proc only if one is in full view."""
    machine.root(
        f"""mount -o loop {HOME}/disk {HOME}; chown {ROOTLESS}:{ROOTLESS} {HOME}
        mkdir /run/proc; mount -t proc proc /run/proc
        cat /proc/sys/kernel/random/uuid >/run/boot_id
        mount --bind /run/boot_id /proc/sys/kernel/random/boot_id"""
    )


def cut_power(machine):
    machine(f"echo unsynced >{HOME}/control")
    disk = os.open(f"/proc/{machine.pid}/root{HOME}", os.O_RDONLY)
    try:
        fcntl.ioctl(disk, SHUTDOWN, struct.pack("I", COMMIT_JOURNAL))
    finally:
        os.close(disk)
    machine.power_off()
    attached = ["losetup", "--associated", machine.home / "disk"]
    eventually(lambda: not subprocess.check_output(attached), 60, lambda: "the disk's release")


def restore_power(machine):
    machine.boot()
    mount_disk(machine)
    assert "unsynced" not in machine.run("cat control; rm control").stdout
    machine("podling up")


def write_new_environment(machine):
    """Its first piece is larger than what HALFWAY lets through, so no retry gets any further."""
    machine(
        f"""mkdir -p shop/node_modules && cd shop && echo worker: {shlex.quote(CHECK)} >Procfile
        head -c 8000000 /dev/urandom >node_modules/large
        sha256sum node_modules/* >sums && sync -f ."""
    )


def wait_for_half_a_layer(machine):
    def is_stalled():
        return int(machine.root("iptables -nvxL INPUT | grep connbytes").split()[0]) > 0

    eventually(is_stalled, 90, lambda: machine("podling logs machine"))


def start_witness(deployer, name, image):
    """Start the image on vm3, even if that node is short of disk."""
    spec = {"nodeName": "node-vm3", "priorityClassName": "system-node-critical"}
    deployer.apply(manifests.pod(name, image=image, command=["sh", "-c", CHECK], **spec))


def assert_waits(deployer, name):
    state = f"podling kubectl get pod {name} -o 'jsonpath={{.status.containerStatuses}}'"
    assert '"containerID"' not in until(deployer, state, "ImagePull")


def assert_whole(deployer, target):
    assert until(deployer, f"podling kubectl logs {target} | grep -E 'whole|damaged'") == "whole\n"


@pytest.fixture
def machines(lan):
    for machine in lan[1], lan[2], lan[3]:
        subprocess.run(["mkfs.ext4", "-q", machine.home / "disk", "2G"], check=True)
        mount_disk(machine)
    machines = lan.cluster("both", "both")
    machines[0]("podling kubectl cordon node-vm3")  # Only the witnesses run there.
    yield machines
    for machine in machines:
        if machine.pid:
            machine.run("podling down")


def deploy_with(machines, rule, witness):
    first, _, third = machines
    write_new_environment(first)
    third.root(f"iptables -I {rule}")
    assert "warning" not in first(DEPLOY)
    start_witness(first, witness, first(IMAGE))


def test_a_receiver_outlives_a_cut_transfer_and_a_power_cut(machines):
    first, _, third = machines
    deploy_with(machines, RESET, "cut")
    until(third, "podling logs machine", "the transfer was cut")
    assert_waits(first, "cut")
    third.root(f"iptables -D {RESET}")
    assert_whole(first, "cut")

    deploy_with(machines, STALL, "unpowered")
    wait_for_half_a_layer(third)
    cut_power(third)
    restore_power(third)
    assert_whole(first, "unpowered")
    until(first, "podling kubectl exec cut -- sha256sum --quiet -c sums")


def test_a_receiver_whose_disk_fills_runs_the_image_only_when_there_is_room(machines):
    first, _, third = machines
    deploy_with(machines, STALL, "full")
    wait_for_half_a_layer(third)
    assert_waits(first, "full")
    # This leaves enough for the log, and less than the rest of the layer.
    third("fallocate -l $(($(df -B1 --output=avail . | tail -1) - 2000000)) filler")
    third.root(f"iptables -D {STALL}")
    until(third, "podling logs machine", "space left on device")
    assert first(IMAGE) not in third("podling image list")
    third("rm filler")
    assert_whole(first, "full")


def test_a_deploy_that_loses_its_own_power_changes_nothing_and_can_be_repeated(machines):
    first, second, third = machines
    write_new_environment(first)
    first(DEPLOY)
    old = first(IMAGE)
    until(third, "podling image list", old)

    write_new_environment(first)
    for machine in second, third:
        machine.root(f"iptables -I {STALL}")
    first(f"{DEPLOY} >log 2>&1 &")
    for machine in second, third:
        wait_for_half_a_layer(machine)
    cut_power(first)
    for machine in second, third:
        machine.root(f"iptables -D {STALL}")
    assert until(second, IMAGE) == old

    restore_power(first)
    first.wait_until_well()
    assert "warning" not in first(DEPLOY)
    assert first(IMAGE) != old
    start_witness(first, "repeated", first(IMAGE))
    assert_whole(first, "repeated")
    assert_whole(first, "-n shop deploy/worker")


def test_a_suspended_deploy_gives_way_to_one_on_another_machine_and_undoes_nothing(machines):
    first, second, _ = machines
    write_new_environment(first)
    write_new_environment(second)
    first(DEPLOY)
    first("echo 'worker: exit 1' >shop/Procfile")
    first(f"setsid {DEPLOY} >log 2>&1 & echo $! >pid")
    until(first, "cat log", "started")
    first("kill -s STOP -- -$(cat pid)")

    assert "waiting for another deploy" in second(DEPLOY)
    good = second(IMAGE)
    first("kill -s CONT -- -$(cat pid)")

    until(first, "cat log", "another deploy has taken shop over")
    assert second(IMAGE) == good
    assert_whole(second, "-n shop deploy/worker")


def freeze_a_deploy(machine, pattern):
    """Deploy a new environment, and stop that command as soon as one more file matches."""
    write_new_environment(machine)
    machine(
        f"""(cd shop/node_modules && seq 10000 | xargs touch && date +%N >../version && sync -f .)
        count() {{ ls -d {pattern} 2>/dev/null | wc -l; }}; before=$(count)
        setsid {DEPLOY} >log 2>&1 & echo $! >pid
        until [ $(count) -gt $before ]; do kill -0 $! || exit 1; done; kill -s STOP -- -$!"""
    )


@pytest.fixture
def alone(lan):
    machine = lan[1]
    subprocess.run(["mkfs.ext4", "-q", machine.home / "disk", "2G"], check=True)
    mount_disk(machine)
    machine("podling up --replicas 1 --nodes 1")
    write_new_environment(machine)
    machine(DEPLOY)
    yield machine
    if machine.pid:
        machine.run("podling down")


@pytest.mark.parametrize("pattern", [PACKING, UNPACKING], ids=["packing", "unpacking"])
def test_a_pack_that_is_killed_or_loses_power_names_nothing_and_can_be_repeated(alone, pattern):
    def kill():
        alone("kill -s KILL -- -$(cat pid)")

    def lose_power():
        cut_power(alone)
        restore_power(alone)
        assert not alone(f"find {STORE}/layers {STORE}/blobs -maxdepth 2 -name '.*'")

    for fault in kill, lose_power:
        old, named = alone(IMAGE), alone(NAMES)
        freeze_a_deploy(alone, pattern)
        fault()
        assert (alone(IMAGE), alone(NAMES)) == (old, named)
        alone(DEPLOY)
        assert alone(IMAGE) != old
        assert_whole(alone, "-n shop deploy/worker")


def test_a_deploy_from_a_full_disk_changes_nothing_and_can_be_repeated(alone):
    old, files = alone(IMAGE), f"cd {STORE} && ls -A blobs/sha256 layers"
    before = alone(files)
    write_new_environment(alone)
    alone("cd shop && head -c 20000000 /dev/zero | split -b 40000 - node_modules/zeros")
    # Room for nothing, for only some of the pieces, and for the pieces but not for their files.
    for room in 0, 6_000_000, 22_000_000:
        free = room.FREE_BYTES + room
        alone(f"sync -f .; fallocate -l $(($(df -B1 --output=avail . | tail -1) - {free})) filler")
        assert "no space left on device" in alone.refuses(DEPLOY)
        alone("rm filler")
        assert (alone(IMAGE), alone(files)) == (old, before)
    alone(DEPLOY)
    assert alone(IMAGE) != old
    assert_whole(alone, "-n shop deploy/worker")
