"""A value to search for in stored data, and a way to run the servers around it."""

import base64
import subprocess
from contextlib import contextmanager

VALUE = "correct-horse-battery"
STORED = base64.b64encode(VALUE.encode())


@contextmanager
def running(*command, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()
