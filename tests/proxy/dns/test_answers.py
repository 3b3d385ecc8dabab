"""What the zone answers."""

import pytest

from podling.proxy.dns.answers import NODATA, NXDOMAIN, Answer, Record, answer, search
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


def test_a_headless_service_is_its_ready_endpoints() -> None:
    assert data("db.default.svc.cluster.local") == ["127.23.66.2", "127.23.65.2"]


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


@pytest.mark.parametrize(
    "record",
    [
        Record("10-1-2-3.default.pod.cluster.local.", "A", "10.1.2.3"),
        Record("dns-version.cluster.local.", "TXT", '"1.1.0"'),
        Record("9.0.23.127.in-addr.arpa.", "PTR", f"web{SUFFIX}"),
        Record(f"web{SUFFIX}", "A", "127.23.0.9"),
        Record(f"_http._tcp.web{SUFFIX}", "SRV", f"0 100 80 web{SUFFIX}"),
        Record(f"elsewhere{SUFFIX}", "CNAME", "example.org."),
    ],
)
def test_a_record_answers_for_its_type_and_for_any(record):
    for type_ in (record.type, "ANY"):
        found = answer(record.name, type_, ZONE, DOMAIN)
        assert (found.exists, found.records, found.alias) == (True, (record,), "")


def test_a_port_name_has_only_its_own_port_and_the_address_of_its_target():
    two = zone([service(ports=[{"name": "a", "port": 1}, {"name": "b", "port": 2}])], [])
    found = answer(f"_b._tcp.web{SUFFIX}", "SRV", two, DOMAIN)
    assert [each.data for each in found.records] == [f"0 100 2 web{SUFFIX}"]
    assert found.additional == (Record(f"web{SUFFIX}", "A", "127.23.0.9"),)
    assert data("_http._tcp.web.default.svc.cluster.local", "A") == ["127.23.0.9"]


def test_no_endpoint_has_the_weight_zero():
    many = endpoint_slice([endpoint(f"10.1.0.{n}") for n in range(101)])
    found = answer(f"web{SUFFIX}", "SRV", zone([service("web", "None")], [many]), DOMAIN)
    assert {each.data.split()[1] for each in found.records} == {"1"}


@pytest.mark.parametrize("order", [1, -1])
def test_an_address_without_a_hostname_is_named_after_a_headless_service_if_it_has_one(order):
    slices = [
        endpoint_slice([endpoint("10.1.0.1"), endpoint("10.1.0.2")]),
        endpoint_slice([endpoint("10.1.0.1"), endpoint("127.23.0.9", hostname="thief")], "db"),
    ]
    assert zone([service(), service("db", "None")][::order], slices).reverse == {
        "10.1.0.1": "10-1-0-1.db.default.svc",
        "10.1.0.2": "10-1-0-2.web.default.svc",
        "127.23.0.9": "web.default.svc",
    }


def test_a_search_passes_over_foreign_domains_and_stops_at_a_name_of_any_type():
    path = ["example.org", "other.svc.cluster.local", "default.svc.cluster.local"]
    alias = Record("web.", "CNAME", f"web{SUFFIX}")
    assert search("web.", "AAAA", ZONE, DOMAIN, path) == Answer(True, (alias,))


def test_eight_aliases_are_followed():
    assert len(data("round.default.svc.cluster.local")) == 1 + 8


@pytest.mark.parametrize("names", [("db", "all"), ("all", "db")])
def test_a_pod_of_two_headless_services_is_found_by_its_hostname(names):
    slices = [
        endpoint_slice([endpoint("127.23.65.2", hostname="db-0")], name="db"),
        endpoint_slice([endpoint("127.23.65.2")], name="all"),
    ]
    both = zone([service(name, "None") for name in names], slices)
    [record] = answer("2.65.23.127.in-addr.arpa.", "PTR", both, DOMAIN).records
    assert record.data == "db-0.db.default.svc.cluster.local."


@pytest.mark.parametrize("type_", ["A", "SRV"])
@pytest.mark.parametrize("name", ["db", "_http._tcp.db", "near"])
def test_only_the_first_records_of_a_large_service_are_built(name: str, type_: str) -> None:
    alias = service("near", "", type="ExternalName", externalName=f"db.default.svc.{DOMAIN}")
    endpoints = [endpoint(f"10.1.0.{n}") for n in range(200)]
    large = zone([service("db", "None"), alias], [endpoint_slice(endpoints, "db")])
    asked = f"{name}.default.svc.{DOMAIN}.", type_, large, DOMAIN
    whole, cut = answer(*asked), answer(*asked, most=33)
    assert whole is not None
    assert cut == Answer(True, whole.records[: 33 + (name == "near")])
