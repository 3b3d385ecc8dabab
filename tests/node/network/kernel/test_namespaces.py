import errno
import os
import socket
import subprocess
from contextlib import closing

import pytest

from podling.node.network.kernel import namespaces
from podling.node.network.kernel.namespaces import Namespace
from tests.node.network import judges


@pytest.mark.parametrize("create", [Namespace.create, Namespace.create_with_owner])
def test_a_thread_returns_from_a_new_namespace_even_after_an_error(machine, create):
    with judges.no_descriptor_left(), closing(create()) as other:
        assert (machine.is_current, other.is_current) == (True, False)
        with pytest.raises(KeyError, match="True"), other.entered():
            raise KeyError(other.is_current)
        assert machine.is_current


def test_the_owner_of_a_namespace_is_another_user_namespace_with_the_same_ids(machine):
    def children():
        return subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(os.getpid())]).split()

    before = children()
    with closing(Namespace.create_with_owner()) as made:
        assert len(set(children()) - set(before)) == 1, "ps is the only new process"
        with judges.owner_of(made) as owner:
            maps = ["awk", "{print $1, $3}", "/proc/self/uid_map", "/proc/self/gid_map"]
            inside = subprocess.check_output(["nsenter", f"--user={owner.path}", *maps])
    assert inside == subprocess.check_output(maps)


def test_a_socket_leads_back_to_its_namespace_but_is_none(machine):
    with judges.no_descriptor_left(), socket.socket() as anchor:
        namespaces.move_to_new()
        assert not machine.is_current
        namespaces.move_to_socket(anchor.fileno())
        assert machine.is_current
        wrong = Namespace(anchor.fileno())
        with judges.fails(errno.EINVAL, "enter a network namespace"), wrong.entered():
            pass


def test_unknown_sysctls_are_skipped(machine):
    namespaces.set_sysctls({"ipv4/unknown": 1, "ipv4/ip_default_ttl": 9})
    assert namespaces.get_sysctl("ipv4/ip_default_ttl") == "9"
