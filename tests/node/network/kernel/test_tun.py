import errno
import os

from podling.node.network.kernel import tun
from tests.node.network import judges


def test_a_device_has_one_reader_at_a_time_and_outlasts_it(machine):
    with judges.no_descriptor_left():
        for _process in range(2):
            with open(tun.attach("one"), "rb") as device:
                assert not os.get_blocking(device.fileno())
                with judges.fails(errno.EBUSY, "use /dev/net/tun"):
                    tun.attach("one")
    options = {"type": "tun", "pi": False, "vnet_hdr": True, "persist": True}
    assert judges.links()["one"]["linkinfo"]["info_data"].items() >= options.items()
