"""The servers that a pod on the loopback network calls, and the rules that allow it."""

import socket

from podling.firewall.address_sets import AddressSet, parse
from podling.firewall.packet_rules import Permit, Ports

PEER = "127.1.70.3"
SERVICE = "127.1.0.9"
MACHINE = "127.1.253.1"
REFUSED = "ECONNREFUSED"


def udp(address, port=0):
    made = socket.socket(type=socket.SOCK_DGRAM)
    made.settimeout(20)
    made.bind((address, port))
    return made


def tcp(address, port=0):
    made = socket.create_server((address, port))
    made.settimeout(20)
    return made


def caller(server):
    """Return the address of a server's next client."""
    if server.type == socket.SOCK_DGRAM:
        return server.recvfrom(9)[1][0]
    connection, (address, _) = server.accept()
    connection.close()
    return address


def permit(source, destination, protocol, port):
    ends = (AddressSet.of([parse(each)]) for each in (source, destination))
    return Permit(*ends, Ports(protocol, port, port))
