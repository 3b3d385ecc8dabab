"""Which Services get sockets when open files are few."""

from podling.proxy.services.port_budget import PortBudget
from podling.proxy.services.routing_table import Frontend, Route

BUDGET = PortBudget(4096, 3, "127.23.254.1")


def with_node_ports(services, ports):
    return {
        Frontend(address, 30_000 + number * ports + port): Route(f"default/s{number}", "", (), ())
        for number in range(services)
        for port in range(ports)
        for address in (f"127.23.1.{number}", BUDGET.node_address)
    }


def test_ordinary_services_may_use_the_open_files_that_a_large_one_must_leave():
    assert not BUDGET.beyond(with_node_ports(100, 4))
    assert BUDGET.beyond(with_node_ports(1, 400))
