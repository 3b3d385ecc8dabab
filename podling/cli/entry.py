"""The `podling` program. It avoids waiting for imports in `podling up`, where they take longest."""

import atexit
import os
import sys
from collections.abc import Sequence


def main() -> None:
    """Run the command in `sys.argv`, and exit."""
    require_platform()
    arguments = sys.argv[1:]
    # A restore may prompt, and only a process of the terminal's own session obeys job control.
    command = _command(arguments)
    starts = command == "up" or (command == "kind" and "create" in arguments)
    if starts and not any(each.startswith("--restore") for each in arguments):
        from podling.launcher.forking import warm_client

        if address := warm_client.address():
            if (code := warm_client.run_command(address, arguments)) is not None:
                os._exit(code)  # This process has written nothing, and has nothing to clean up.
            with warm_client.started_ahead(address):
                _run_here()
    _run_here()


def require_platform() -> None:
    """Exit on Windows and on an old Python, where most of Podling cannot even be imported."""
    if sys.hexversion < 0x030E0000:  # pip cannot refuse the `git pull` of an editable install.
        sys.exit("Error: Podling needs Python 3.14: run scripts/up, or install it again with that")
    if not hasattr(os, "fork"):
        sys.exit("Error: Podling does not run on Windows itself: install it in WSL 2")


def _run_here() -> None:
    codes: list[int] = []
    atexit.register(_leave, codes)  # The first handler runs last, after threads have been joined.
    from podling.cli.main import main as command_line

    try:
        command_line()
    except SystemExit as ended:
        if isinstance(ended.code, int):
            codes.append(ended.code)
        raise


def _leave(codes: Sequence[int]) -> None:
    """Exit without unloading the modules, which takes a tenth of a short command's CPU time."""
    for code in codes:
        try:
            sys.stdout.flush()
            sys.stderr.flush()
        except (OSError, ValueError, AttributeError):
            return  # The interpreter reports a stream that is closed or cannot be written.
        os._exit(code)


def _command(arguments: Sequence[str]) -> str:
    """Return the first argument, apart from `--dir`."""
    words = iter(arguments)
    for word in words:
        if word == "--dir":
            next(words, "")
        elif not word.startswith("--dir="):
            return word
    return ""
