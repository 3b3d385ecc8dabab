"""A program that runs CPython's or Go's own socket tests, and prints their outcomes as JSON.

language_suites.py python|GO_TEST_PROGRAM [TEST ...]
"""

import contextlib
import faulthandler
import gc
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

MODULES = (
    "test_socket test_ftplib test_asyncio.test_events"
    " test_asyncio.test_sock_lowlevel test_asyncio.test_server test_asyncio.test_streams"
)
SECONDS = 15
"""The time after which a test counts as hung. Each has its own process, so that others go on."""
AT_ONCE = 6


def cases(suite):
    for each in suite:
        yield from cases(each) if isinstance(each, unittest.TestSuite) else [each]


def run_case(case, file):
    with open(file, "w") as report:
        faulthandler.dump_traceback_later(SECONDS, exit=True, file=report)
        result = unittest.TestSuite([case]).run(unittest.TestResult())
        tracebacks = [text[-500:] for _, text in result.errors + result.failures]
        report.write("".join(tracebacks) or ("skipped" if result.skipped else "passed"))


def run_python(names):
    from test import support

    support.use_resources = []  # Other hosts are not called.
    suite = unittest.defaultTestLoader.loadTestsFromNames(
        names or [f"test.{name}" for name in MODULES.split()]
    )
    folder = Path(tempfile.mkdtemp())
    gc.freeze()  # Many tests collect garbage, which is slow after a fork.
    for count, case in enumerate(cases(suite)):
        if count >= AT_ONCE:
            os.wait()
        if os.fork() == 0:
            try:
                os.chdir(tempfile.mkdtemp())
                run_case(case, folder / case.id())
            finally:
                os._exit(0)
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()
    return {file.name: file.read_text()[:1000] for file in sorted(folder.iterdir())}


def run_go(program, names):
    def run(name):
        command = [program, "-test.short", "-test.v", f"-test.timeout={SECONDS}s"]
        command.append(f"-test.run=^{name}$")
        ran = subprocess.run(command, capture_output=True, text=True, check=False)
        if ran.returncode:
            reasons = re.findall(r"_test.go:\d+: .*|panic.*", ran.stdout + ran.stderr)
            return f"failed {reasons[:5]}"
        return "skipped" if f"\n--- SKIP: {name} " in ran.stdout else "passed"

    names = names or subprocess.check_output([program, "-test.list=^Test"], text=True).split()
    with ThreadPoolExecutor(AT_ONCE) as pool:
        return dict(zip(names, pool.map(run, names), strict=True))


if __name__ == "__main__":
    suite, *chosen = sys.argv[1:]
    with open(os.dup(1), "w") as report:
        os.dup2(2, 1)
        json.dump(run_python(chosen) if suite == "python" else run_go(suite, chosen), report)
