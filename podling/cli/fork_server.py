"""The command line of the fork server, which `podling.launcher.forking.fork_client` starts.

    python -m podling.cli.fork_server DIRECTORY LISTENER LOCK [TETHER]
    python -m podling.cli.fork_server --ahead SOCKET

All but DIRECTORY are file descriptors. LISTENER is the shared API listener, and LOCK this process's
lock, which is already held. TETHER is a pipe: when its other end closes, all processes are killed
and DIRECTORY is removed. With `--ahead`, the other arguments arrive later, through SOCKET.
"""

import sys
import threading
from collections.abc import Callable, Sequence
from functools import partial

from podling import version
from podling.launcher.forking.preloading import fast_imports


def main(root: str, *descriptors: str) -> int:
    # In a checkout this runs git, for which the cluster should not wait.
    asking = threading.Thread(target=version.current)
    asking.start()
    with fast_imports("fork-server"):
        from podling.programs.fork_server import processes
    asking.join()  # No thread may run during a fork.
    return processes.main(_load_command_line, root, *descriptors)


def _load_command_line() -> Callable[[Sequence[str]], object]:
    """Import `podling up`, which a warm fork server runs for its clients."""
    from podling.cli.main import main as command_line

    command_line.load("up")
    return partial(command_line, prog_name="podling")


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
