"""When the authority is asked, and what happens to Secrets. pebble cannot be made to fail so."""

import base64
import contextlib
import json
from random import Random

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.kube.objects.acme import Settings
from podling.kube.objects.timestamps import format_time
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
        self.failures, self.orders, self.window, self.made = {}, [], None, {}
        """`failures` has, by path, the statuses and the types of error of its next requests."""
        self.has_challenge = False
        self.view = View(HOST, {ADDRESS: Answer.RIGHT}, {ADDRESS: Answer.RIGHT})
        app = web.Application()
        app.router.add_route("*", "/{path:.*}", self._answer)
        self.server = TestServer(app)

    async def _answer(self, request):
        self.requests.append(request.path)
        url = self.server.make_url
        headers = {"Replay-Nonce": "bm9uY2U", "Location": str(url("/placed"))}
        if request.path == "/order":
            self.orders.append(
                json.loads(base64.urlsafe_b64decode((await request.json())["payload"] + "=="))
            )
        if self.failures.get(request.path):
            return _failure(request, *self.failures[request.path].pop(0))
        if request.path.startswith("/advice/"):
            window = dict(zip(("start", "end"), map(format_time, self.window), strict=True))
            return web.json_response({"suggestedWindow": window}, headers={"Retry-After": "7200"})
        if self.has_challenge and request.path in ("/placed", "/authorization"):
            return web.json_response(self._pending(request.path), headers=headers)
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
        links |= {"renewalInfo": str(url("/advice"))} if self.window else {}
        return web.json_response(links, headers=headers)

    def _pending(self, path):
        url = self.server.make_url
        if path == "/placed":
            return {"status": "pending", "authorizations": [str(url("/authorization"))]}
        self.has_challenge = False
        challenge = {"type": "http-01", "url": str(url("/challenge")), "token": "a" * 43}
        return {"status": "pending", "challenges": [challenge | {"status": "pending"}]}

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
        made = self_signed(HOST, key=key, **{"since": START, "until": START + 90 * DAY} | self.made)
        return made.chain, made.key

    async def held(self):
        """Return the chain in the Secret, once the informer has that too."""
        stored = await self.client.get(kinds.SECRET, "tls", "default")
        version = stored["metadata"]["resourceVersion"]
        await until(lambda: self.secrets.resource_version(WISH.secret) == version, "the informer")
        return tls_files.content(stored)[0]


def _failure(request, status, code=""):
    """The status 0 stands for a connection that breaks."""
    if not status:
        request.transport.abort()
    if not code:
        return web.Response(status=status or 500, text="<html>")
    return web.json_response({"type": f"urn:ietf:params:acme:error:{code}"}, status=status)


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


@pytest.mark.parametrize("path", ["/dir", "/nonce", "/account", "/order", "/placed", "/chain"])
async def test_a_request_is_repeated_after_a_passing_error_without_beginning_again(stage, path):
    stage.refused, stage.failures = "", {path: [(503,), (0,)]}
    assert not await stage.keep()
    assert await stage.held()
    assert stage.requests.count("/account") == (3 if path == "/account" else 1)


async def test_a_challenge_that_was_triggered_despite_an_error_keeps_its_order(stage):
    stage.refused, stage.has_challenge = "", True
    stage.failures = {"/challenge": [(500, "serverInternal"), (409, "conflict")]}
    assert not await stage.keep()
    assert await stage.held()
    assert (stage.requests.count("/challenge"), len(stage.orders)) == (2, 1)


async def test_a_corrected_address_is_tried_at_once(stage):
    stage.refused, stage.failures = "", {"/account": [(400, "invalidContact")]}
    assert "It will be asked again by" in (await stage.keep()).cause
    assert await stage.keep()
    stage.settings = stage.settings._replace(email="jane@podling.io")
    await stage.keep()
    assert await stage.held()


async def test_settings_that_are_given_again_end_a_pause_within_the_limit_of_failures(stage):
    stage.refused, stage.failures = "", {"/order": [(403, "caa")] * 9}
    for number in range(5):
        stage.settings = stage.settings._replace(given_at=str(number))
        assert "CAA records" in (await stage.keep()).remedy
    assert len(stage.orders) == 3


async def test_new_settings_do_not_end_the_pause_that_the_authority_has_asked_for(stage):
    await stage.keep()
    stage.settings = stage.settings._replace(email="jane@podling.io")
    assert "Wait for its limit" in (await stage.keep()).remedy
    assert len(stage.orders) == 1


IN_THE_RFC = {
    "issuer_key": bytes.fromhex("69885B6B87464041E1B37B847BA0AE2CDE01C8D4"),
    "serial": 0x87654321,
}
IDENTIFIER = "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE"


@pytest.mark.parametrize("failures", [[], [(409, "alreadyReplaced")]])
async def test_a_revoked_certificate_is_replaced_when_the_authority_says_so(stage, failures):
    stage.refused, stage.made, stage.now = "", IN_THE_RFC, START + DAY
    stage.window, stage.failures = (START + 59 * DAY, START + 61 * DAY), {"/order": [*failures]}
    revoked = await stage.remember()
    await stage.keep()
    stage.window = START, START + 1
    stage.now += 7199
    await stage.keep()
    assert (await stage.held(), stage.requests) == (revoked, ["/dir", f"/advice/{IDENTIFIER}"])

    stage.now += 1
    stage.made = IN_THE_RFC | {"serial": 2, "since": stage.now, "until": stage.now + 45 * DAY}
    assert not await stage.keep()
    assert await stage.held() != revoked
    assert not await stage.keep()  # The same advice about the new one orders no third one yet.
    assert [each.get("replaces") for each in stage.orders] == [IDENTIFIER, *[None] * len(failures)]
    assert stage.ledger.get(stage.settings.server, (HOST,)).orders[0].is_renewal


@pytest.mark.parametrize(("window", "day"), [((64, 65), 65), ((200, 201), 75), ((65, 64), 60)])
async def test_advice_may_put_a_renewal_off_but_never_until_the_expiry(stage, window, day):
    stage.made, stage.window = IN_THE_RFC, [START + each * DAY for each in window]
    await stage.remember()
    for stage.now, count in ((START + (day - 1) * DAY, 0), (START + day * DAY, 1)):
        await stage.keep()
        await stage.held()
        assert len(stage.orders) == count
