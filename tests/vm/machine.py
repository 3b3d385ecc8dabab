"""A Debian machine under qemu's software emulation. It has no network device."""

import contextlib
import json
import shlex
import socket
import subprocess
from pathlib import Path

from podling.cluster.waiting import Deadline

PATIENCE = 900
"""Seconds to wait for anything. Emulation is ten to fifty times slower than the machine."""
KERNEL_OPTIONS = (
    "root=/dev/vda rw console=ttyS0 loglevel=4 mitigations=off cryptomgr.notests fsck.mode=skip "
    "norandmaps"  # At a new address, qemu would translate a library's code again.
)
SLOW_UNITS = (
    "systemd-udev-trigger.service", "serial-getty@ttyS0.service", "getty.target", "timers.target",
    "ldconfig.service", "e2scrub_reap.service", "systemd-journal-catalog-update.service",
    "apparmor.service", "nfs-blkmap.service", "systemd-hwdb-update.service",
    "modprobe@drm.service", "systemd-binfmt.service",
)  # fmt: skip
"""Units that take most of the boot time, and that nothing here needs."""


class Machine:
    """Boots a copy of `tree`. Its disk and its console's output are files in `folder`."""

    def __init__(self, tree: Path, folder: Path):
        self._tree = tree
        self._folder = folder
        self._power = contextlib.ExitStack()
        subprocess.run(["mkfs.ext4", "-q", "-d", tree, folder / "disk", "6G"], check=True)

    def boot(self):
        with socket.socket(socket.AF_UNIX) as listener:
            (self._folder / "agent").unlink(missing_ok=True)
            listener.bind(str(self._folder / "agent"))
            listener.listen()
            listener.settimeout(PATIENCE)
            self._qemu = self._power.enter_context(subprocess.Popen(self._command()))
            self._power.callback(self._qemu.kill)
            with listener.accept()[0] as connection:
                connection.settimeout(PATIENCE)
                self._agent = self._power.enter_context(connection.makefile("rw"))
        assert json.loads(self._agent.readline()) == "ready"

    def cut_power(self):
        self._power.close()

    def reboot(self):
        self.run("systemd-run --on-active=1 --timer-property=AccuracySec=1 systemctl reboot")
        self._qemu.wait(PATIENCE)
        self.cut_power()
        self.boot()

    def attempt(self, command: str, user="root") -> tuple[int, str]:
        """Run a command in the user's home directory, and return its exit status and output."""
        print(json.dumps({"command": command, "user": user}), file=self._agent, flush=True)
        status, output = json.loads(self._agent.readline())
        print(f"{user}$ {command}\n{output}[{status}]")  # noqa: T201 - shown if a test fails
        return status, output.strip()

    def run(self, command: str, user="root") -> str:
        status, output = self.attempt(command, user)
        assert status == 0, f"{command}\n{output}"
        return output

    def until(self, command: str, user="root") -> str:
        """Wait until a command succeeds, and return its output."""

        def success():
            status, output = self.attempt(command, user)
            return None if status else [output]

        return Deadline(PATIENCE).wait_for(success, lambda: command, 5)[0]

    def apply(self, *objects, user="root"):
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        self.run(f"echo {shlex.quote(text)} | podling kubectl create --validate=false -f -", user)

    def _command(self) -> list[str]:
        masks = " ".join(f"systemd.mask={unit}" for unit in SLOW_UNITS)
        options = {
            "-accel": "tcg",
            # The guest's clock counts instructions, so a busy host makes none of its timers expire.
            "-icount": "shift=0",
            "-cpu": "Nehalem",
            "-m": "2048",
            "-nic": "none",
            "-display": "none",
            "-kernel": self._tree / "vmlinuz",
            "-initrd": self._tree / "initrd.img",
            "-append": f"{KERNEL_OPTIONS} {masks}",
            "-drive": f"file={self._folder}/disk,format=raw,if=virtio,cache=unsafe",
            "-serial": f"file:{self._folder}/console",
            "-chardev": f"socket,id=agent,path={self._folder}/agent",
        }
        devices = ["-device", "virtio-serial", "-device", "virtserialport,chardev=agent,name=agent"]
        words = [str(word) for option in options.items() for word in option]
        return ["qemu-system-x86_64", "-nodefaults", "-no-reboot", *words, *devices]
