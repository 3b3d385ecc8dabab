"""Runs a test in a thread that has namespaces of its own, which saves it a process.

Linux keeps namespaces, the root directory, capabilities and seccomp filters for each thread, so
they end with it. It must not change its user, which libc does for all threads. `/proc/self` still
describes the main thread.
"""

import contextlib
import ctypes
import os
import queue
import threading
from concurrent.futures import Future

FILES = 0x400
"""A copy of the descriptor table, which closes whatever the thread leaves open."""
MOUNTS = 0x20000
NETWORK = 0x40000000

_libc = ctypes.CDLL(None, use_errno=True)
_RECURSIVELY_PRIVATE = 0x44000


@contextlib.contextmanager
def waiting_thread(namespaces=0):
    """Provide a function that makes a call in the thread, and returns its result."""
    calls = queue.SimpleQueue()

    def serve():
        for result, function, arguments in iter(calls.get, None):
            try:
                result.set_result(function(*arguments))
            except BaseException as error:  # noqa: BLE001 - the test's own thread raises it
                result.set_exception(error)

    def call(function, *arguments):
        result = Future()
        calls.put((result, function, arguments))
        return result.result()

    # An executor would wait for a test that hangs, and so defeat its timeout.
    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    try:
        call(_unshare, namespaces)
        yield call
    finally:
        calls.put(None)
    thread.join()


def in_thread(work, namespaces=0):
    with waiting_thread(namespaces) as call:
        return call(work)


def _unshare(namespaces):
    """This does without Podling's own calls, so that no bug in them lets a test out."""
    if namespaces:
        _check(_libc.unshare(namespaces))
    if namespaces & MOUNTS:
        mount("none", "/", flags=_RECURSIVELY_PRIVATE)


def mount(source, target, kind="", flags=0):
    _check(_libc.mount(*map(os.fsencode, (source, target, kind)), ctypes.c_ulong(flags), None))


def status(name):
    """Return a field of this thread's status in /proc."""
    with open("/proc/thread-self/status") as file:
        return next(line.split()[1] for line in file if line.startswith(f"{name}:"))


def _check(result):
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
