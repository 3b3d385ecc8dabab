"""What the zone answers."""

import pytest

from podling.proxy.dns.answers import NODATA, NXDOMAIN, Answer, answer
from tests.proxy.objects import endpoint, endpoint_slice, service, zone

ZONE = zone(
    [
        service(),
        service("db", "None"),
        service("empty", "None"),
        service("elsewhere", "", type="ExternalName", externalName="example.org"),
        service("near", "", type="ExternalName", externalName="web.default.svc.cluster.local"),
        service("lost", "", type="ExternalName", externalName="nobody.default.svc.cluster.local"),
        service("round", "", type="ExternalName", externalName="round.default.svc.cluster.local"),
    ],
    [
        endpoint_slice(
            [
                endpoint("127.23.65.2", hostname="db-0"),
                endpoint("127.23.66.2"),
                endpoint("127.23.67.2", ready=False),
            ],
            name="db",
            port=5432,
            port_name="sql",
        )
    ],
)
DOMAIN = "cluster.local"


def ask(name: str, type_: str = "A") -> Answer | None:
    return answer(f"{name}.", type_, ZONE, DOMAIN)


def data(name: str, type_: str = "A") -> list[str]:
    found = ask(name, type_)
    assert found is not None
    return [record.data for record in found.records]


def test_a_service_is_its_cluster_ip() -> None:
    assert data("web.default.svc.cluster.local") == ["127.23.0.9"]


def test_a_headless_service_is_its_ready_endpoints() -> None:
    assert data("db.default.svc.cluster.local") == ["127.23.66.2", "127.23.65.2"]


def test_an_endpoint_is_found_by_hostname_or_dashed_address() -> None:
    assert data("db-0.db.default.svc.cluster.local") == ["127.23.65.2"]
    assert data("127-23-66-2.db.default.svc.cluster.local") == ["127.23.66.2"]


def test_a_named_port_is_an_srv_record_with_its_target() -> None:
    found = ask("_http._tcp.web.default.svc.cluster.local", "SRV")
    assert found is not None
    assert [r.data for r in found.records] == ["0 100 80 web.default.svc.cluster.local."]
    assert [r.data for r in found.additional] == ["127.23.0.9"]


def test_a_headless_port_is_an_srv_record_for_each_endpoint() -> None:
    assert data("_sql._tcp.db.default.svc.cluster.local", "SRV") == [
        "0 50 5432 127-23-66-2.db.default.svc.cluster.local.",
        "0 50 5432 db-0.db.default.svc.cluster.local.",
    ]


PEERS = zone(
    [service("db", "None"), service(ports=[{"port": 80}]), service("metrics", "None")],
    [
        endpoint_slice([endpoint("127.23.65.2", hostname="db-0")], "db", 5432, "sql"),
        endpoint_slice([endpoint("127.23.66.2", hostname="db-1")], "db", 5433, "sql"),
        endpoint_slice([endpoint("127.23.65.2")], "metrics", 9090, ""),
        endpoint_slice([endpoint("127.23.65.3", hostname="web-0"), endpoint("127.23.66.3")]),
        endpoint_slice([endpoint("127.23.67.3", hostname="web-2", ready=False)]),
    ],
)
SUFFIX = ".default.svc.cluster.local."


@pytest.mark.parametrize(
    ("name", "type_", "expected"),
    [
        # How members of a StatefulSet find each other.
        ("db", "SRV", ["0 50 5432 db-0.db", "0 50 5433 db-1.db"]),
        ("db-1.db", "SRV", ["0 100 5433 db-1.db"]),
        ("metrics", "SRV", ["0 100 9090 127-23-65-2.metrics"]),
        ("web", "SRV", ["0 100 80 web"]),
        # A named target port is another number in each pod.
        ("_sql._tcp.db", "SRV", ["0 50 5432 db-0.db", "0 50 5433 db-1.db"]),
        # The Service has a cluster IP.
        ("web", "A", ["127.23.0.9"]),
        ("web-0.web", "A", ["127.23.65.3"]),
        ("127-23-66-3.web", "A", ["127.23.66.3"]),
        ("web-2.web", "A", []),
    ],
)
def test_services_and_their_endpoints_have_addresses_and_ports(
    name: str, type_: str, expected: list[str]
) -> None:
    found = answer(name + SUFFIX, type_, PEERS, DOMAIN)
    assert found is not None
    assert [record.data.removesuffix(SUFFIX) for record in found.records] == expected


@pytest.mark.parametrize(("address", "name"), [("2.65", "db-0.db"), ("3.65", "web-0.web")])
def test_an_address_has_the_hostname_of_its_pod_whoever_else_selects_it(
    address: str, name: str
) -> None:
    found = answer(f"{address}.23.127.in-addr.arpa.", "PTR", PEERS, DOMAIN)
    assert found is not None
    assert [record.data for record in found.records] == [name + SUFFIX]


def test_an_external_name_is_an_alias_with_what_it_leads_to() -> None:
    """A C library does not ask for the address of the alias by itself."""
    outside = ask("elsewhere.default.svc.cluster.local")
    assert outside is not None
    assert (outside.alias, [r.data for r in outside.records]) == ("example.org.", ["example.org."])
    near = ask("near.default.svc.cluster.local")
    assert near is not None
    assert (near.alias, [r.data for r in near.records]) == (
        "", ["web.default.svc.cluster.local.", "127.23.0.9"],
    )  # fmt: skip
    assert data("near.default.svc.cluster.local", "CNAME") == ["web.default.svc.cluster.local."]


def test_an_alias_that_leads_nowhere_or_to_itself_has_an_end() -> None:
    lost = ask("lost.default.svc.cluster.local")
    assert lost is not None
    assert (lost.exists, len(lost.records)) == (False, 1)
    assert set(data("round.default.svc.cluster.local")) == {"round.default.svc.cluster.local."}


def test_addresses_have_names() -> None:
    assert data("9.0.23.127.in-addr.arpa", "PTR") == ["web.default.svc.cluster.local."]
    assert data("2.65.23.127.in-addr.arpa", "PTR") == ["db-0.db.default.svc.cluster.local."]


def test_the_version_of_the_specification_is_told() -> None:
    assert data("dns-version.cluster.local", "TXT") == ['"1.1.0"']


@pytest.mark.parametrize(
    "name", ["default.svc.cluster.local", "svc.cluster.local", "cluster.local"]
)
def test_a_name_above_others_exists_without_data(name: str) -> None:
    assert ask(name) == NODATA


def test_a_type_that_a_name_lacks_is_no_data_rather_than_no_name() -> None:
    assert ask("web.default.svc.cluster.local", "AAAA") == NODATA


@pytest.mark.parametrize(
    "name",
    [
        "nobody.default.svc.cluster.local",
        "empty.default.svc.cluster.local",
        "web.other.svc.cluster.local",
        "other.svc.cluster.local",
        "_nope._tcp.web.default.svc.cluster.local",
        "_http._udp.web.default.svc.cluster.local",
        "db-9.db.default.svc.cluster.local",
    ],
)
def test_what_is_not_there_does_not_exist(name: str) -> None:
    assert ask(name) == NXDOMAIN


@pytest.mark.parametrize("name", ["example.org", "1.1.168.192.in-addr.arpa"])
def test_what_is_outside_is_for_upstream(name: str) -> None:
    assert ask(name) is None
