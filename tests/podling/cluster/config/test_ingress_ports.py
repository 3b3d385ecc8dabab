"""The ports at which a browser reaches a cluster's Ingresses."""

import pytest

from podling.cluster.config import ingress_ports


def test_each_cluster_has_its_own_ports_unless_some_are_given():
    assert ingress_ports.of("", "127.23.0.1") == (28023, 29023)
    assert ingress_ports.of("8080,65535", "127.23.0.1") == (8080, 65535)
    assert ingress_ports.parse("1,2") == (1, 2)


@pytest.mark.parametrize("text", ["80", "80,http", "0,443", "80,65536", "80,80", "80,443,8443"])
def test_anything_but_two_different_ports_is_refused(text):
    with pytest.raises(ValueError, match="must be two"):
        ingress_ports.parse(text)
