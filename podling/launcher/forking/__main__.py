"""Runs the fork server.

    python -m podling.launcher.forking DIRECTORY LISTENER LOCK [TETHER]

LISTENER is the descriptor of the shared API listener, LOCK that of this process's lock, taken
already, TETHER (if given) that of a pipe: when its other end closes, everything is killed and
DIRECTORY removed.
"""

import sys

from podling.launcher.forking.preloading import preload

sys.exit(preload("podling.launcher.forking.processes").main(*sys.argv[1:]))
