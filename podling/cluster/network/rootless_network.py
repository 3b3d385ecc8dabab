"""What an ordinary user needs for a private network: subordinate IDs and a network helper."""

import os
import shutil

from podling.cluster.errors import LauncherError
from podling.cluster.user_ids import subordinate_ids
from podling.cluster.user_ids.id_ranges import IdsUnavailable

TUN = "/dev/net/tun"

# Both helpers get addresses of 192.0.0.0/24, which is reserved and so hides no real host. Neither
# may forward ports, or lead to the machine's loopback, which pods could then reach.
_PASTA_OPTIONS = (
    "--foreground", "--quiet", "--ipv4-only", "--config-net", "--ns-ifname=tap0",
    "--address=192.0.0.100", "--netmask=24", "--gateway=192.0.0.2", "--no-map-gw",
    "--tcp-ports=none", "--udp-ports=none", "--tcp-ns=none", "--udp-ns=none", "--no-netns-quit",
    # Otherwise pasta looks for a default route, and does not start on a machine that is offline.
    "--interface=lo", "--mac-addr=02:00:c0:00:00:02",
)  # fmt: skip
_SLIRP_OPTIONS = (
    "--configure", "--mtu=65520", "--cidr=192.0.0.0/24", "--disable-host-loopback", "--disable-dns",
    "--enable-seccomp", "--netns-type=path",
)  # fmt: skip


def check() -> None:
    """Raise LauncherError, with the remedy, unless this user can have a private network."""
    try:
        subordinate_ids.granted()
    except IdsUnavailable as error:
        raise _needs(f"subordinate IDs: {error}; see: podling doctor") from None
    check_helper()


def check_helper() -> None:
    """Raise LauncherError, with the remedy, unless a network helper can run."""
    _find_helper()
    try:
        os.close(os.open(TUN, os.O_RDWR))
    except OSError as error:
        raise _needs(
            f"{TUN} ({error.strerror}); run `sudo modprobe tun; sudo chmod 666 {TUN}`, or start "
            f"your container with --device {TUN}"
        ) from None


def helper_command(namespace: str) -> list[str]:
    """Return the command that connects the network namespace at a path. Raises LauncherError."""
    program = _find_helper()
    if program.endswith("pasta"):
        return [program, *_PASTA_OPTIONS, "--netns", namespace]
    return [program, *_SLIRP_OPTIONS, namespace, "tap0"]


def _needs(what: str) -> LauncherError:
    return LauncherError(f"without root, a private network needs {what}")


def _find_helper() -> str:
    program = shutil.which("pasta") or shutil.which("slirp4netns")
    if program is None:
        raise _needs(
            "pasta or slirp4netns; run `sudo apt install passt` or `sudo dnf install passt`"
        )
    return program
