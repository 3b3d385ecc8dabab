"""The command lines of two real operators, and an object for them to reconcile."""

import sys
from pathlib import Path

from tests.e2e.go_programs import go_program

HERE = Path(__file__).parent
GREETING = """
apiVersion: test.podling.dev/v1
kind: Greeting
metadata: {name: a}
spec: {name: NAME}
"""


def kopf(namespace: str) -> list[str]:
    """In Python; with a timer that counts in the status."""
    program = str(Path(sys.executable).with_name("kopf"))
    return [program, "run", "--standalone", f"--namespace={namespace}", str(HERE / "greeter.py")]


def controller_runtime(namespace: str) -> list[str]:
    """In Go; with leader election, events and server-side apply."""
    return [str(go_program("greeter")), namespace]
