"""Gives an environment stand-ins for `poetry run` and the like, since nodes lack those tools."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Final

TOOLS: Final = frozenset({"uv", "poetry", "pipenv", "pdm"})
_SCRIPT: Final = r'''#!/usr/bin/env python
"""Stands in for a package manager in an environment that Podling has already installed."""
import json, os, shlex, shutil, subprocess, sys

TASKS = json.loads(%r)
WITH_VALUE = """--directory --project --package --python --extra --group --no-group --only-group
--env-file --with --index --cache-dir --config-file -p -C -P""".split()
HERE, TOOL = os.path.split(os.path.abspath(__file__))


def without_options(words):
    while words and words[0].startswith("-") and words[0] not in ("-m", "--module"):
        option, *words = words
        if option in WITH_VALUE:
            option, words = option + "=" + words[0], words[1:]
        name, _, value = option.partition("=")
        if name in ("--directory", "-C"):
            os.chdir(value)
        elif name in ("--with", "--env-file"):
            hand_over()
    return words


def hand_over():
    others = [it for it in os.get_exec_path() if os.path.realpath(it) != os.path.realpath(HERE)]
    real = shutil.which(TOOL, path=os.pathsep.join(others))
    if not real:
        sys.exit(TOOL + " is not installed here; only a plain `" + TOOL + " run` works")
    os.chdir(START)
    os.execv(real, [real, *sys.argv[1:]])


def command(words):
    name, *rest = words
    task = TASKS.get(name) if name != "_" else None
    if task is None:
        is_python = name in ("-m", "--module") or name.endswith(".py") and os.path.isfile(name)
        return ["python", name.replace("--module", "-m"), *rest] if is_python else words
    task = task if isinstance(task, dict) else {"cmd": task}
    for each in (TASKS.get("_"), task):
        os.environ.update(each.get("env", {}) if isinstance(each, dict) else {})
    if "shell" in task:
        line = task["shell"].replace("{args}", "")
        return ["sh", "-c", " ".join([line, *map(shlex.quote, rest)])]
    if "call" in task:
        module, _, call = task["call"].partition(":")
        call += "" if "(" in call else "()"
        return ["python", "-c", "import sys, {0}; sys.exit({0}.{1})".format(module, call), *rest]
    if "composite" in task:
        *before, last = [shlex.split(each) + rest for each in task["composite"]]
        for each in before:
            run(command(each))
        return command(last)
    parts = shlex.split(task["cmd"]) if isinstance(task["cmd"], str) else task["cmd"]
    return [os.path.expandvars(each) for each in parts if each != "{args}"] + rest


def run(words):
    status = subprocess.call(words)
    if status:
        sys.exit(status)


START = os.getcwd()
action, *words = without_options(sys.argv[1:]) or [""]
if action in ("install", "sync") and all(each.startswith("-") for each in words):
    sys.exit()
words = without_options(words) if action == "run" else [action, *words] if action in TASKS else []
if not words:
    hand_over()
if "pre_" + words[0] in TASKS and TOOL == "pdm":
    run(command(["pre_" + words[0]]))
words = command(words)
try:
    os.execvp(words[0], words)
except OSError as error:
    sys.exit(words[0] + ": " + ("not found" if error.errno == 2 else error.strerror))
'''
"""It is text, because it must run on older Pythons than Podling does."""


def write(venv: Path, tools: Mapping[str, Mapping[str, object]]) -> None:
    """Write a program for each of the tools that `venv` lacks, which knows that tool's tasks."""
    for tool, tasks in tools.items():
        if not (path := venv / "bin" / tool).exists():
            path.write_text(_SCRIPT % json.dumps(tasks, default=str))
            path.chmod(0o755)
