"""Predicts what the simplest commands do, so that simulated containers can do the same. Pure."""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

SHELLS = ("sh", "bash", "ash", "dash")
_SLEEP = re.compile(r"(?:exec )?sleep (infinity|inf|\d{1,9}(?:\.\d{1,9})?)")
_ENDLESS = re.compile(r"while (?::|true); do sleep [\d.]{1,19}; done")
_EXIT = re.compile(r"exit (\d{1,3})")
_TRAP = re.compile(r"""trap (''|"") (SIG)?TERM""")


@dataclass(frozen=True, slots=True)
class Prediction:
    """How a process ends."""

    seconds: float = 0.0
    exit_code: int = 0
    ignores_sigterm: bool = False


def predict(words: Sequence[str]) -> Prediction | None:
    """Return what a command does if it consists of `sleep`, `exit`, `true`, `false` and a `trap`
    that ignores SIGTERM. Return None for any other command.
    """
    program, *arguments = words or [""]
    program = PurePosixPath(program).name
    if program in SHELLS and len(arguments) == 2 and arguments[0] == "-c":
        script = _ENDLESS.sub("sleep infinity", arguments[1])
        statements = [each.strip() for each in re.split(r"[;\n]", script) if each.strip()]
    else:
        statements = [" ".join([program, *arguments])]
    found = Prediction()
    for statement in statements:
        if sleep := _SLEEP.fullmatch(statement):
            seconds = math.inf if sleep[1].startswith("inf") else float(sleep[1])
            found = replace(found, seconds=found.seconds + seconds, exit_code=0)
        elif code := _EXIT.fullmatch(statement):
            return replace(found, exit_code=int(code[1]) % 256)
        elif statement in ("true", "false"):
            found = replace(found, exit_code=int(statement == "false"))
        elif _TRAP.fullmatch(statement):
            found = replace(found, ignores_sigterm=True)
        else:
            return None
    return found
