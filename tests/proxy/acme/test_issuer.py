"""When the authority is asked, and what happens to Secrets. pebble cannot be made to fail so."""

import contextlib
from random import Random

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.kube.objects.acme import Settings
from podling.proxy.acme import records, tls_files
from podling.proxy.acme.issuer import AcmeConfig, Issuer
from podling.proxy.acme.ledger import Ledger
from podling.proxy.acme.obstacles import Answer, View
from podling.proxy.acme.records import Order, Record
from podling.proxy.acme.wishes import Wish
from podling.proxy.routes.context import RoutesContext
from tests.proxy.certificates import secret, self_signed
from tests.waiting import until

HOST, ADDRESS, START, DAY = "shop.example.com", "192.0.2.1", 1.9e9, 86400
WISH = Wish("default/tls", (HOST,))


class Stage:
    """An issuer on an API server in memory, and an authority that refuses one kind of request."""

    def __init__(self, api):
        self.client = Client(api, user_agent="test")
        self.informers = InformerFactory(self.client, Random(0))
        self.secrets = self.informers.informer(kinds.SECRET)
        self.now, self.requests, self.refused = START, [], "/order"
        self.view = View(HOST, {ADDRESS: Answer.RIGHT}, {ADDRESS: Answer.RIGHT})
        app = web.Application()
        app.router.add_route("*", "/{path:.*}", self._answer)
        self.server = TestServer(app)

    async def _answer(self, request):
        self.requests.append(request.path)
        url = self.server.make_url
        headers = {"Replay-Nonce": "bm9uY2U", "Location": str(url("/placed"))}
        if request.path == self.refused:
            body = {"type": "urn:ietf:params:acme:error:rateLimited", "detail": "slow\ndown"}
            return web.json_response(body, status=429, headers=headers | {"Retry-After": "9000"})
        if request.path == "/placed":
            body = {"status": "valid", "certificate": str(url("/chain"))}
            return web.json_response(body, headers=headers)
        if request.path == "/chain":
            key = self.ledger.get(self.settings.server, (HOST,)).next_key.encode()
            made = self.certificate(load_pem_private_key(key, None))
            return web.Response(body=made[0], headers=headers)
        links = {
            f"new{each.title()}": str(url(f"/{each}")) for each in ("nonce", "account", "order")
        }
        return web.json_response(links, headers=headers)

    async def lead(self):
        """Begin a new term, with nothing but what is stored."""
        self.settings = Settings("admin@example.com", str(self.server.make_url("/dir")))
        self.ledger = Ledger(self.client)
        await self.ledger.load()

        async def look(_host):
            return self.view

        context = RoutesContext(self.client, self.informers, None, lambda: self.now, Random(0))
        self.issuer = Issuer(context, AcmeConfig(True, False), self.ledger, look)

    async def keep(self):
        """Return the problem, after at most one attempt."""
        outcome = await self.issuer.keep(WISH, self.settings)
        return (
            outcome if outcome.is_known else await self.issuer.keep(WISH, self.settings)
        ).problem

    async def remember(self, namespace="default"):
        """Record a certificate for 90 days, and return its chain."""
        chain, key = (each.decode() for each in self.certificate())
        await self.ledger.save(Record(self.settings.server, (HOST,), namespace, chain, key))
        return chain

    def certificate(self, key=None):
        made = self_signed(HOST, key=key, since=START, until=START + 90 * DAY)
        return made.chain, made.key

    async def held(self):
        """Return the chain in the Secret, once the informer has that too."""
        stored = await self.client.get(kinds.SECRET, "tls", "default")
        version = stored["metadata"]["resourceVersion"]
        await until(lambda: self.secrets.resource_version(WISH.secret) == version, "the informer")
        return tls_files.content(stored)[0]


@pytest.fixture
async def stage(api, monkeypatch):
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    made = Stage(api)
    async with contextlib.AsyncExitStack() as stack:
        await stack.enter_async_context(made.server)
        stack.push_async_callback(made.informers.stop)
        await made.informers.start()
        await made.informers.wait_synced()
        await made.lead()
        yield made


async def test_a_certificate_is_renewed_in_its_last_third_and_kept_while_that_fails(stage):
    chain = await stage.remember()
    stage.now = START + 60 * DAY - 1
    assert not await stage.keep()
    assert (await stage.held(), stage.requests) == (chain, [])
    stage.now += 1
    assert "slow down" in (await stage.keep()).cause
    assert await stage.held() == chain
    assert stage.ledger.get(stage.settings.server, (HOST,)).orders[0].is_renewal


@pytest.mark.parametrize("refused", ["/account", "/order", "/placed"])
async def test_a_new_leader_heeds_retry_after_and_goes_on_with_a_placed_order(stage, refused):
    stage.refused = refused
    assert "slow down" in (await stage.keep()).cause
    key = stage.ledger.account_key
    await stage.lead()
    stage.requests.clear()
    stage.now += 8999
    assert "slow down" in (await stage.keep()).cause
    assert (stage.requests, stage.ledger.account_key) == ([], key)
    stage.now += 1
    await stage.keep()
    assert stage.requests[-1] == refused
    assert ("/order" in stage.requests) == (refused == "/order")


async def test_nothing_is_ordered_before_every_machine_answers_or_without_an_address(stage):
    stage.view = stage.view._replace(own={**stage.view.own, "192.0.2.2": Answer.WRONG})
    assert not await stage.keep()
    stage.view = stage.view._replace(public={})
    assert "no IPv4 address" in (await stage.keep()).cause
    assert not stage.requests


async def test_a_certificate_that_arrives_old_is_used_but_not_ordered_again_at_once(stage):
    stage.refused, stage.now = "", START + 70 * DAY
    assert "already old" in (await stage.keep()).cause
    assert await stage.held()
    assert stage.requests.count("/order") == 1


async def test_the_authority_is_not_called_while_the_budget_is_spent(stage):
    orders = Order(START, "other"), Order(START, "third")
    await stage.ledger.save(Record(stage.settings.server, (HOST,), orders=orders))
    await stage.lead()
    assert "held back" in (await stage.keep()).cause
    assert not stage.requests


async def test_another_namespace_does_not_get_the_recorded_key(stage):
    await stage.remember("other")
    assert await stage.keep()
    assert not (await stage.client.list(kinds.SECRET, "default")).items


async def test_a_certificate_that_a_user_has_put_into_the_secret_stays(stage):
    await stage.remember()
    await stage.keep()
    own = self_signed(HOST, since=START, until=START + DAY)
    await stage.client.patch(kinds.SECRET, "tls", secret("tls", own), "default")
    await stage.held()
    assert not await stage.keep()
    stage.now += DAY
    assert "not Podling's to renew" in (await stage.keep()).cause
    assert (await stage.held(), stage.requests) == (own.chain.decode(), [])


async def test_a_record_that_cannot_be_read_is_not_overwritten(stage):
    stored = records.to_secret(Record(stage.settings.server, (HOST,))) | {"data": {}}
    await stage.client.create(kinds.SECRET, stored)
    await until(lambda: len(stage.secrets) == 2, "the informer")
    await stage.lead()
    assert "damaged or too new" in (await stage.keep()).cause
    assert not stage.requests


async def test_a_record_is_deleted_a_week_after_its_certificate_has_expired(stage):
    await stage.remember()
    for days, count in ((96, 1), (98, 0)):
        await stage.ledger.prune(START + days * DAY)
        await stage.lead()
        assert len(stage.ledger.records) == count


def test_a_secret_that_cert_manager_has_adopted_is_not_ours():
    made = tls_files.filled({"metadata": {}}, "chain", "key", "server")
    assert tls_files.is_ours(made)
    made["metadata"]["annotations"]["cert-manager.io/issuer-name"] = "own"
    assert not tls_files.is_ours(made)
