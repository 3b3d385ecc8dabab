"""What the kernel has in this thread's namespace, according to iproute2, nft and /proc."""

import contextlib
import fcntl
import json
import os
import re
import resource
import shutil
import subprocess
from itertools import zip_longest
from pathlib import Path

import pytest

from podling.node.network.kernel.namespaces import Namespace
from tests.node.network.conftest import ip

NS_GET_USERNS = 0xB701


def links():
    listed = json.loads(subprocess.check_output(["ip", "-json", "-details", "address"]))
    return {each["ifname"]: each for each in listed}


def lines(text):
    return {" ".join(line.split()) for line in text.strip().splitlines()}


def routes(selector="table all"):
    """Return the routes, except for those of the kernel itself and of the `ip` command."""
    return lines(ip(f"route show {selector} proto static").replace("linkdown", ""))


def sysctl(name):
    return " ".join(Path("/proc/sys/net", name).read_text().split())


def nft(script):
    if not shutil.which("nft"):
        pytest.skip("no firewalls")
    return subprocess.check_output(["nft", "-f", "-"], input=script, text=True)


def chains(table):
    """Return the lines of each chain and named set."""
    text = nft(f"list table {table}").replace("/32", "").replace(' prefix ""', "")
    # nft translates a port only after a match of the protocol, which the kernel does not need.
    text = re.sub(r"meta l4proto tcp (?=.* dnat to \d)", "", text)
    text = text.replace(". tcp sport", ". th sport")
    text = re.sub(r"\{ (.*?) \}", lambda found: str(sorted(found[1].split(", "))), text)
    found = re.findall(r"(?ms)^\t\w+ (\S+) \{\n(.*?)^\t\}", text)
    return {name: body.replace("\t", "").splitlines() for name, body in found}


def assert_rules(table, source, *, whole=True):
    """Compare a table with what nft makes of `source`, so that its way of printing is no matter."""
    model = f"{table.split()[0]} model"
    nft(f"table {model}\ndelete table {model}\ntable {model} {{\nflags dormant\n{source}\n}}")
    actual = chains(table)
    expected = chains(model)
    assert expected
    wrong = [
        f"{name}: {found}\n  instead of: {wanted}"
        for name in (actual | expected if whole else expected)
        for found, wanted in zip_longest(actual.get(name, ["none"]), expected.get(name, ["none"]))
        if found != wanted
    ]
    assert not wrong, "\n".join(wrong)


@contextlib.contextmanager
def no_descriptor_left():
    before = set(os.listdir("/proc/self/fd"))
    yield
    assert len(os.listdir("/proc/self/fd")) <= len(before)


@contextlib.contextmanager
def fails(number, what):
    """Expect the error of a system call, with a text that says what was tried."""
    with pytest.raises(OSError) as raised:
        yield
    found = raised.value.errno, raised.value.strerror
    assert found == (number, f"cannot {what}: {os.strerror(number)}"), found


@contextlib.contextmanager
def no_new_descriptors(spare=0):
    free = [os.dup(1) for _ in range(spare + 1)]
    for each in free:
        os.close(each)
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (free[-1] if spare else 0, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def owner_of(namespace):
    """Open the user namespace to which a network belongs."""
    return contextlib.closing(Namespace(fcntl.ioctl(namespace.descriptor, NS_GET_USERNS)))
