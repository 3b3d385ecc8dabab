"""Which domains a deploy gives a project, and that none is served without TLS by accident."""

import base64
from functools import partial

import pytest

from podling.deploy import domains, stored_certificates
from podling.deploy.model import Domain, ProjectError, Tls
from podling.deploy.reading.folder import Past
from podling.deploy.users import accounts
from podling.deploy.users.rights import Terms
from podling.kube import kinds
from podling.kube.objects import acme, meta
from podling.kube.objects.first_request import FirstRequest
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.reading.folders import Read
from tests.podling.deploy.simulated_projects import Shop, service
from tests.podling.deploy.users.granted import CI, NAME, signed_in
from tests.proxy.certificates import self_signed

PROCFILE = {"Procfile": "web: true\nworker: true"}
COMPOSE = """
x-podling: {domains: [shop.example.com]}
services:
  web: {image: app, ports: [80]}
  my_api: {image: app, ports: [8000], x-podling: {domains: [API.example.com.]}}
  db: {image: app, ports: [5432]}
"""
NOW = 1.8e9


def names(read):
    return {each.name: each.service for each in read.project.domains}


def after(read):
    return Past(read.project.settings)


def test_a_domain_gets_an_ingress_with_tls_in_place_of_the_one_at_localhost(tmp_path):
    read = Read(tmp_path, PROCFILE, domains=["bücher.example"])
    (ingress,) = (each for each in read.objects.values() if each["kind"] == "Ingress")
    name = "xn--bcher-kva.example"
    assert ingress["spec"]["tls"] == [{"hosts": [name], "secretName": f"tls-{name}"}]
    assert [each["host"] for each in ingress["spec"]["rules"]] == [name]
    assert meta.annotations(ingress) == {domains.REDIRECT: "true", acme.WANTED: "true"}
    assert FirstRequest.of(read.template()).host == name


def test_the_option_domain_overrides_the_compose_file_s_domains_in_later_deploys_too(tmp_path):
    read = partial(Read, tmp_path, {"compose.yaml": COMPOSE})
    of_file = {"shop.example.com": "web", "api.example.com": "my-api"}
    assert names(read()) == of_file
    staging = read(domains=["my_api=test.example.com"])
    assert names(staging) == names(read(after(staging))) == {"test.example.com": "my-api"}
    assert "Ingress/web" in staging.objects and "has replaced shop" in staging.project.notes[-1]
    assert names(read(after(read(after(staging), domains=[])))) == {}

    again = read(after(staging), domains=["shop.example.com", "my-api=api.example.com"])
    edited = {"compose.yaml": COMPOSE.replace("shop.", "store.")}
    assert "store.example.com" in names(Read(tmp_path, edited, after(again)))


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        *(
            ([each], "is not a public name")
            for each in (
                *("https://a.example", "a.example:80", "*.a.example", "shop", "a.localhost"),
                *("192.0.2.1", "a..example", "a.example\n", "", f"{'a.' * 120}example"),
            )
        ),
        (["db=a.example"], "write SERVICE=a.example, with one of: web, my-api"),
        (["a.example", "my_api=a.example"], "cannot lead to both web and my-api"),
        ([f"a{each}.example" for each in range(21)], "can have 20 domains"),
    ],
)
def test_a_malformed_ambiguous_or_excess_domain_is_refused(tmp_path, given, problem):
    with pytest.raises(ProjectError, match=problem):
        Read(tmp_path, {"compose.yaml": COMPOSE}, domains=given)


def test_a_domain_without_a_certificate_is_refused_unless_it_is_behind_a_proxy(tmp_path):
    def read(settings=None, **choices):
        return Read(tmp_path, PROCFILE, Past(settings, certificates=lambda _: None), **choices)

    ways = r"no certificate for a\.example.*--acme-email.*create secret tls.*--behind-proxy"
    with pytest.raises(ProjectError, match=ways):
        read(domains=["a.example"])
    settings = read(domains=["a.example"], behind_proxy=True).project.settings
    ingress = read(settings).objects["Ingress/domain.a.example"]
    assert "tls" not in ingress["spec"] and not meta.annotations(ingress)
    with pytest.raises(ProjectError, match=ways):
        read(settings, behind_proxy=False)
    with pytest.raises(ProjectError, match=ways):
        read(read(settings, domains=[]).project.settings, domains=["a.example"])


def secret(name, host, **times):
    made = self_signed(host, **times)
    data = {"tls.crt": made.chain, "tls.key": made.key}
    encoded = {key: base64.b64encode(each).decode() for key, each in data.items()}
    return {"metadata": {"name": name}, "type": "kubernetes.io/tls", "data": encoded}


def test_a_valid_certificate_that_the_user_has_stored_is_preferred_to_acme():
    def chosen(*secrets, has_acme=True):
        return stored_certificates.choose(secrets, NOW, "a.example", has_acme=has_acme)

    ordered, mine = secret("tls-a.example", "a.example"), secret("mine", "*.example", until=2e9)
    useless = [secret("old", "a.example", until=1.7e9), secret("other", "b.example")]
    useless.append(mine | {"data": {}})
    assert chosen(ordered, *useless) == chosen() == domains.by_acme("a.example")
    assert chosen(*useless, has_acme=False) is None
    assert chosen(ordered, has_acme=False) == Tls("tls-a.example")
    assert chosen(ordered, mine, secret("shorter", "a.example", until=1.9e9)) == Tls("mine")


def public(name):
    return [Domain(name, "web", domains.by_acme(name))]


@pytest.mark.ci
@pytest.mark.parametrize("is_limited", [False, True])
@simulated()
async def test_a_deploy_can_change_its_domain_but_not_to_one_that_another_namespace_has(
    user, is_limited
):
    async def hosts():
        return [
            it["spec"]["rules"][0]["host"] for it in (await shop.listed(kinds.INGRESS)).values()
        ]

    shop = Shop(user)
    if is_limited:
        token, _ = await accounts.grant(user.client, CI, Terms(86400))
        shop = Shop(user, await signed_in(user.client.transport, token), NAME)
    await shop.deploy(service("web"), domains=public("a.example"))
    pods = shop.pods()
    await shop.deploy(service("web"), domains=public("b.example"))
    assert (await hosts(), shop.pods()) == (["b.example"], pods)
    assert "domains removed: a.example" in shop.said

    other = {"metadata": {"name": "other"}, "spec": {"rules": [{"host": "a.example"}]}}
    await user.client.create(kinds.INGRESS, other, "default")
    with pytest.raises(
        ProjectError, match=r"a\.example belongs to default|another namespace has it"
    ):
        await shop.deploy(service("web"), domains=public("a.example"))
    await shop.rollback()
    assert await hosts() == ["b.example"]


@pytest.mark.parametrize(("servers", "expected"), [(["api"], "api"), (["api", "web"], "web")])
def test_a_domain_without_a_service_name_goes_to_web_or_to_the_only_http_service(servers, expected):
    assert domains.parsed(["a.example"], servers) == {"a.example": expected}


def test_a_domain_without_a_service_name_is_refused_if_several_services_could_serve_it():
    with pytest.raises(ValueError, match="write SERVICE="):
        domains.parsed(["a.example"], ["admin", "api"])


def test_a_domain_counts_as_taken_only_if_an_ingress_rule_of_another_namespace_has_it():
    ingresses = [
        {"metadata": {"namespace": "shop"}, "spec": {"rules": [{"host": "a.example"}]}},
        {"metadata": {"namespace": "blog"}, "spec": {"rules": [{"host": "b.example"}]}},
        {"metadata": {"namespace": "blog"}, "spec": {"defaultBackend": {}}},
    ]
    [problem] = domains.taken("shop", ["a.example", "b.example"], ingresses)
    assert problem.startswith("b.example belongs to blog")


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ("Straße.example", "xn--strae-oqa.example"),
        ("βόλος.example", "xn--nxasmm1c.example"),
        ("BU\N{COMBINING DIAERESIS}CHER\N{IDEOGRAPHIC FULL STOP}example", "xn--bcher-kva.example"),
        ("r3--cache.xn--p1ai", "r3--cache.xn--p1ai"),
    ],
)
def test_an_international_domain_is_encoded_to_punycode_as_browsers_do(given, expected):
    assert domains.parsed([given], ["web"]) == {expected: "web"}


def test_turning_on_behind_proxy_is_refused_if_the_cluster_trusts_no_proxy(tmp_path):
    choices = {"domains": ["a.example"], "behind_proxy": True}
    with pytest.raises(ProjectError, match="podling up --trusted-proxy"):
        Read(tmp_path, PROCFILE, Past(trusts_proxies=lambda: False), **choices)
    first = Read(tmp_path, PROCFILE, **choices).project
    again = Read(tmp_path, PROCFILE, Past(first.settings, trusts_proxies=lambda: False), **choices)
    assert (first.notes, again.project.notes) == ([], [domains.NO_TRUSTED_PROXY])
