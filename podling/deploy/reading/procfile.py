"""Makes services of a Procfile, or of a single command. Pure."""

import re
from collections.abc import Mapping, Sequence

from podling.deploy.model import BuildSteps, Port, ProjectError, Service
from podling.deploy.settings import Recipe

WEB = "web"
BUILD = "build"
"""The line of a Procfile that is no process, but builds the code before it is packed."""
JOBS = "release", "migrate"
"""The process types of a Procfile that run as Jobs, in this order, before the other processes
start.
"""
PORT = 8000
GRACE_SECONDS = 30
_OF_BASH = re.compile(r"(^|[;&|]) *(source |\[\[ )")
_QUOTED_OR_COMMENT = re.compile(r"""'[^']*'|"[^"]*"|\\.| #.*""")
_LINE = re.compile(r"([-\w]+)\s*:\s*(\S.*)")


def in_a_shell(line: str) -> Sequence[str]:
    return "bash" if _OF_BASH.search(line) else "sh", "-c", line


def commands(text: str) -> dict[str, Sequence[str]]:
    """Return the command of each process type. Raises ProjectError."""
    found: dict[str, Sequence[str]] = {}
    problems = []
    for number, line in enumerate(map(str.strip, text.split("\n")), 1):
        if not line or line.startswith("#"):
            continue
        if not (parts := _LINE.fullmatch(line)):
            problems.append(f"Procfile: line {number} is not NAME: COMMAND")
        elif "\N{NO-BREAK SPACE}" in _QUOTED_OR_COMMENT.sub("", parts[2]):
            problems.append(f"Procfile: line {number} has a no-break space; type a plain one")
        elif parts[1] in found:
            problems.append(f"Procfile: line {number} names {parts[1]} a second time")
        else:
            found[parts[1]] = in_a_shell(parts[2])
    if problems:
        raise ProjectError(*problems)
    return found


def web_port(variables: Mapping[str, str]) -> int:
    """Return the port on which `web` must listen. Raises ProjectError."""
    given = variables.get("PORT", str(PORT))
    if not (re.fullmatch("[0-9]{1,5}", given) and 0 < int(given) < 1 << 16):
        raise ProjectError("the variable PORT must be a number from 1 to 65535")
    return int(given)


def services(
    processes: Mapping[str, Sequence[str]], directory: str, variables: Mapping[str, str]
) -> list[Service]:
    """Return a service for each process type. Raises ProjectError."""
    port = str(web_port(variables))
    jobs = [each for each in JOBS if each in processes]
    return [
        Service(
            name,
            build=directory,
            steps=BuildSteps(directory, processes.get(BUILD, ())),
            command=command,
            recipe=Recipe({"PORT": port} if name == WEB else {}, [None], is_own_code=True),
            ports=[Port(int(port), is_published=True)] if name == WEB else [],
            needs=jobs[: jobs.index(name)] if name in jobs else [*jobs],
            grace_seconds=GRACE_SECONDS,
            is_job=name in jobs,
        )
        for name, command in processes.items()
        if name != BUILD
    ]
