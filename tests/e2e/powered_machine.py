"""A machine whose power can be cut: an ext4 disk on a loop device, and namespaces for each boot.

A cut shuts the file system down after it has committed its journal, which holds names but no
content. That is the worst moment: every new file exists, and is empty unless it was synced.
"""

import contextlib
import fcntl
import os
import struct
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.waiting import wait_for

SHUTDOWN, COMMIT_JOURNAL = 0x8004587D, 1
"""EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_LOGFLUSH, of linux/ext4.h."""

INIT = """
ip link set lo up
mount -o loop image disk
chown $0 disk
# A user may mount /proc only if one is in full view, and the next line hides a part of this one.
mkdir -p proc && mount -t proc proc proc
mount --bind boot_id /proc/sys/kernel/random/boot_id
echo booted
read -r power
"""


class PoweredMachine:
    """Runs commands as `user`, on the disk. It has no network but loopback."""

    def __init__(self, outside: Path, user: int):
        self.outside = outside
        """A directory that is not on the disk."""
        self._user = user
        self._disk = outside / "disk"
        self._disk.mkdir()
        subprocess.run(["mkfs.ext4", "-q", outside / "image", "2G"], check=True)

    def boot(self):
        (self.outside / "boot_id").write_text(f"{uuid.uuid4()}\n")
        namespaces = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
        self._init = subprocess.Popen(
            [*namespaces, "bash", "-ec", INIT, str(self._user)],
            cwd=self.outside,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        if (said := self._init.stdout.readline()) != "booted\n":
            self._init.communicate()
            pytest.skip(f"cannot mount a loop device in new namespaces: {said}")

    def cut_power(self):
        disk = os.open(f"/proc/{self._init.pid}/root{self._disk}", os.O_RDONLY)
        try:
            fcntl.ioctl(disk, SHUTDOWN, struct.pack("I", COMMIT_JOURNAL))
        finally:
            os.close(disk)
        self._init.communicate()  # All processes end with the first one.
        attached = ["losetup", "--associated", self.outside / "image"]
        wait_for(lambda: not subprocess.check_output(attached), 60, lambda: "the disk's release")

    def run(self, command: str, given: str = "") -> str:
        done = self._attempt(command, given)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def until(self, command: str, text: str) -> str:
        """Repeat a command until its output has `text`, and return that output."""
        return wait_for(
            lambda: text in (output := self._attempt(command).stdout) and output,
            90,
            lambda: f"{command}\n{self._attempt('podling kubectl describe pods').stdout}",
        )

    def _attempt(self, command: str, given: str = "") -> subprocess.CompletedProcess:
        at, user = f"/proc/{self._init.pid}/ns", self._user
        enter = ["nsenter", f"--mount={at}/mnt", f"--net={at}/net", f"--pid={at}/pid_for_children"]
        become = ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]
        # Python may be installed in root's home directory.
        become += ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"] if user else []
        return subprocess.run(
            [*enter, *become, "sh", "-c", f"cd; {command}"],
            env={
                "HOME": str(self._disk),
                "PODLING_DIR": str(self._disk / "cluster"),
                "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            },
            input=given,
            capture_output=True,
            text=True,
            check=False,
        )


@contextlib.contextmanager
def powered_machine(user: int) -> Iterator[PoweredMachine]:
    # Not below pytest's directory, which only root may enter.
    with tempfile.TemporaryDirectory(prefix="podling-power-") as outside:
        os.chmod(outside, 0o755)
        machine = PoweredMachine(Path(outside), user)
        machine.boot()
        try:
            yield machine
            machine.run("podling down --purge")
        finally:
            machine.cut_power()
