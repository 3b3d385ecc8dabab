"""The helper that connects an ordinary user's pods to the outside opens no way in."""

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.network import rootless_network


def test_pasta_is_preferred_and_neither_helper_leads_to_the_machines_loopback(
    tmp_path, monkeypatch
):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(LauncherError, match="needs pasta or slirp4netns"):
        rootless_network.check_helper()
    (tmp_path / "slirp4netns").touch(0o700)
    program, *options, namespace, device = rootless_network.helper_command("/ns")
    assert (program, namespace, device) == (str(tmp_path / "slirp4netns"), "/ns", "tap0")
    assert {"--disable-host-loopback", "--disable-dns", "--enable-seccomp"} <= set(options)
    (tmp_path / "pasta").touch(0o700)
    program, *options, flag, namespace = rootless_network.helper_command("/ns")
    assert (program, flag, namespace) == (str(tmp_path / "pasta"), "--netns", "/ns")
    forwards = {f"--{kind}-{way}=none" for kind in ("tcp", "udp") for way in ("ports", "ns")}
    assert {"--no-map-gw", "--foreground", *forwards} <= set(options)
