"""Adds `exec` to the last program of an `sh -c` script, so that the program gets SIGTERM. Pure."""

import re
from collections.abc import Sequence

_SHELL = re.compile(r"(?:.*/)?(?:ba|da)?sh -[eux]*c[eux]*")
_EXPANSION = r"""\$\{[^{}'"]*\}|\$\([^()'"]*\)"""
_LITERAL = re.compile(
    rf"""\\.|'[^']*'|"(?>(?:\\.|{_EXPANSION}|(?!\$[({{])[^"`\\])*)"|{_EXPANSION}|[<>]&""", re.DOTALL
)
_COMMENT = re.compile(r"(?<!\S)#.*")
_NEEDS_SHELL = re.compile(
    # Functions and traps end with the shell, and a file that it reads may define some.
    r"""[()`'"]|<<|(?:^|[\s;&|])(?:trap|alias|function|(?:\.|source)(?! +\S*/activate\b))\s"""
)
_LAST = re.compile(
    r"(?:.*(?:&&|\|\||[;&\n]))?[ \t]*+(?>(?:(?:\w+=|\d*[<>]+ *)[^\s;&|]*+[ \t]++)*)"
    r"(?!\d+[<>_])(?P<program>[-\w./~$]++)(?:[ \t<>][^;&|\]\n]*)?",
    re.DOTALL,
)
_OF_THE_SHELL = re.compile(
    "break|builtin|cd|command|continue|declare|done|esac|eval|exec|exit|export|fi|hash|read|"
    "readonly|return|set|shift|time|times|type|ulimit|umask|unset|wait|source|\\."
)


def with_exec(command: Sequence[str]) -> list[str]:
    """Return the command with `exec` before its script's last program, where that is safe."""
    if len(command) < 3 or not _SHELL.fullmatch(" ".join(command[:2])):
        return list(command)
    script = command[2]
    masked = _LITERAL.sub(lambda it: (" " if it[0] == "\\\n" else "_") * len(it[0]), script)
    masked = _COMMENT.sub(lambda it: " " * len(it[0]), masked).rstrip("; \t\n")
    last = None if _NEEDS_SHELL.search(masked) else _LAST.fullmatch(masked)
    if last and not _OF_THE_SHELL.fullmatch(last["program"]):
        at = last.start("program")
        script = f"{script[:at]}exec {script[at:]}"
    return [*command[:2], script, *command[3:]]
