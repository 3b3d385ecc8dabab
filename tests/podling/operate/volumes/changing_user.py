"""A program that pauses a child which changes its user just before the signal reaches it.

It enters a user namespace, prints a line, and waits for one that says that its IDs are mapped. Then
it prints the child's PID. Its argument says how the pause ends: `resumed`, `late` or `killed`.
"""

import contextlib
import os
import signal
import sys

from podling.node.runtime.shim import process_table
from podling.operate.volumes.capture import pausing


def main(ending):
    os.unshare(os.CLONE_NEWUSER)
    os.write(1, b"\n")
    sys.stdin.readline()
    os.setresuid(0, 0, 0)
    (asked, ask), (answered, answer) = os.pipe(), os.pipe()
    if not (child := os.fork()):
        os.setsid()  # The kernel resumes the stopped members of a group that becomes orphaned.
        os.read(asked, 1)
        os.setresuid(33, 33, 33)
        os.write(answer, b".")
        sys.stdin.read()
        os._exit(0)
    os.write(1, b"%d\n" % child)

    def before_the_signal(event, arguments):
        if event == "os.kill" and arguments[1] == signal.SIGSTOP:
            os.write(ask, b".")
            os.read(answered, 1)

    def check_time():
        if ending == "late":
            raise TimeoutError

    sys.addaudithook(before_the_signal)
    found = [process_table.stat(child)]
    with contextlib.suppress(TimeoutError), pausing.paused(lambda: found, check_time):
        if ending == "killed":
            os.kill(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    main(sys.argv[1])
