"""Runs the fork server.

    python -m podling.launcher.forking DIRECTORY LISTENER LOCK [TETHER]
    python -m podling.launcher.forking --ahead SOCKET

All but DIRECTORY are file descriptors. LISTENER is the shared API listener, and LOCK this process's
lock, which is already held. TETHER is a pipe: when its other end closes, all processes are killed
and DIRECTORY is removed. With `--ahead`, the other arguments arrive later, through SOCKET.
"""

import sys

from podling.launcher.forking.preloading import preload

sys.exit(preload("podling.programs.fork_server.processes").main(*sys.argv[1:]))
