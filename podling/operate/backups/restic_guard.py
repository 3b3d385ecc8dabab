"""The process that runs `restic backup`, and stops it cleanly if the backup is given up or killed.

Its arguments are two descriptors and then restic's command. restic reads this process's input,
which is a socket. It also inherits the first descriptor, which is the writer's end of that socket.
So no death looks like the end of the input, which restic would save as a whole snapshot. Only a
`shutdown` does. The second descriptor reaches its end when the writer gives up or dies.

restic's own `--stdin-from-command` would do much of this, but Debian 12's release lacks it.
"""

import os
import select
import signal
import subprocess
import sys
from typing import Final

from podling.node.runtime.shim import linux

POLL_SECONDS: Final = 0.05
STOP_SECONDS: Final = 3.0
UNLOCK_SECONDS: Final = 30.0


def unlock(program: str, environment: dict[str, str] | None = None) -> bool:
    """Remove the locks of processes that have ended, and return whether that has worked."""
    command, nothing = [program, "unlock", "--quiet"], subprocess.DEVNULL
    try:
        return not subprocess.call(command, stdin=nothing, env=environment, timeout=UNLOCK_SECONDS)
    except subprocess.TimeoutExpired:
        return False


def _run(writers_end: int, writers_life: int, command: list[str]) -> int:
    for each in signal.SIGTERM, signal.SIGHUP, signal.SIGINT:
        signal.signal(each, lambda *_: None)  # A service that stops sends it to all its processes.
    before = linux.die_with_parent if sys.platform == "linux" else None
    with subprocess.Popen(command, pass_fds=[writers_end], preexec_fn=before) as restic:
        with open(os.devnull, "rb") as nothing:  # The writer must notice if restic ends.
            os.dup2(nothing.fileno(), sys.stdin.fileno())
        is_given_up = False
        while restic.poll() is None and not is_given_up:
            is_given_up = bool(select.select([writers_life], [], [], POLL_SECONDS)[0])
        restic.send_signal(signal.SIGINT)
        try:
            restic.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:  # Newer releases wait for their input even then.
            restic.kill()
    if restic.returncode < 0 or (is_given_up and restic.returncode):
        unlock(command[0])
    return 1 if restic.returncode else 0


if __name__ == "__main__":
    sys.exit(_run(int(sys.argv[1]), int(sys.argv[2]), sys.argv[3:]))
