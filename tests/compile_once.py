"""A pytest plugin with which the workers of a parallel run take turns at each file.

In a new checkout, they would all compile the same module at the same time. Here the first one
compiles it, and the others read its byte-code. The same holds for the cache that Hypothesis fills
with the constants of all modules once the tests are collected.
"""

import contextlib
import fcntl
import os

import pytest


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    with _turn_at(collector.path):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems():
    with _turn_at(__file__):
        return (yield)


@contextlib.contextmanager
def _turn_at(path):
    if not os.path.isfile(path):
        yield
        return
    with open(path, "rb") as file:
        with contextlib.suppress(OSError):  # NFS refuses this lock, which costs only time.
            fcntl.flock(file, fcntl.LOCK_EX)
        yield
