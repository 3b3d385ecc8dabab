"""Talks to an authority with the library `acme`. Every call blocks, and so does the import."""

import contextlib
import email.utils
import ssl
import threading
from collections.abc import Callable, Iterator
from typing import Any

import requests
from acme import challenges, client, crypto_util, errors, messages
from cryptography import x509
from josepy import errors as jose_errors
from josepy import json_util, jwa, jwk
from requests.adapters import HTTPAdapter

from podling.aiokit.timing import backoff
from podling.aiokit.timing.clock import WallClock
from podling.kube.objects.acme import Settings
from podling.proxy.acme.refusals import Refusal
from podling.proxy.acme.renewals import Advice

SECONDS = 15
ATTEMPTS = 16
"""For one request, while the authority refuses its nonce or responds with a server error."""
UNANSWERED_ATTEMPTS = 3
PAUSE_SECONDS = 0.05, 2.0
"""The first and the longest pause before a request is repeated."""
RETRY_AFTER_MAX = 10.0
"""A longer `Retry-After` ends the session, and is left to the record of the order."""
_MALFORMED = ValueError, LookupError, TypeError, AttributeError
"""What the library raises for a response that is not the expected JSON."""


class _NewOrder(messages.NewOrder):
    """The library lacks this field of RFC 9773."""

    replaces: str | None = json_util.field("replaces", omitempty=True)


class _Trusting(HTTPAdapter):
    """Adds the machine's authorities and the cluster's to those that come with `requests`."""

    def __init__(self, authorities: str) -> None:
        super().__init__()
        self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._context.load_default_certs()
        if authorities:
            self._context.load_verify_locations(cadata=authorities)

    def build_connection_pool_key_attributes(self, *arguments: Any, **named: Any) -> Any:
        host, pool = super().build_connection_pool_key_attributes(*arguments, **named)
        return host, {**pool, "ssl_context": self._context}


class Authority:
    """One session with an authority. Its methods raise Refusal."""

    def __init__(self, settings: Settings, account_key: str, clock: WallClock) -> None:
        self._settings = settings
        self._clock = clock
        self._key = jwk.JWKEC.load(account_key.encode())
        self._network = client.ClientNetwork(
            self._key, alg=jwa.ES256, user_agent="podling", timeout=SECONDS
        )
        self._network.session.hooks["response"].append(self._note)
        self._status = 0
        self._triggered: set[str] = set()
        self._closed = threading.Event()
        self.pause = 0.0
        """The seconds of `Retry-After` in the last response."""

    def close(self) -> None:
        self._closed.set()
        self._network.session.close()

    def advice(self, identifier: str) -> Advice:
        """Ask when a certificate is to be renewed, which needs no account."""
        with self._refusing():
            self._read_directory()
            if not (base := self._renewal_url()):
                return Advice()
            response = self._repeating(lambda: self._network.get(f"{base}/{identifier}"))
            window = messages.RenewalInfo.from_json(response.json()).suggested_window
            if window.end <= window.start:
                raise Refusal("its window for the renewal ends before it begins")
            return Advice((window.start.timestamp(), window.end.timestamp()), self.pause)

    def log_in(self) -> None:
        """Create the account, or find it by its key."""
        with self._refusing():
            self._read_directory()
            new = messages.NewRegistration.from_data(
                email=self._settings.email, terms_of_service_agreed=True
            )
            response = self._post(self._directory["newAccount"], new)
            body, url = (
                messages.Registration.from_json(response.json()),
                response.headers["Location"],
            )
            self._network.account = messages.RegistrationResource(body=body, uri=url)
            if body.contact and body.contact != new.contact:
                self._post(url, messages.UpdateRegistration(contact=new.contact))

    def order(self, hosts: tuple[str, ...], replaced: str) -> str:
        """Place an order, and return its URL. `replaced` identifies the certificate it renews."""
        with self._refusing():
            names = [messages.Identifier(typ=messages.IDENTIFIER_FQDN, value=one) for one in hosts]
            url = self._directory["newOrder"]
            if replaced and self._renewal_url():
                try:
                    renewal = _NewOrder(identifiers=names, replaces=replaced)
                    return self._post(url, renewal).headers["Location"]
                except errors.Error:
                    # An earlier order may have replaced it, or another account may have got it.
                    if not self._is_final():
                        raise
            return self._post(url, _NewOrder(identifiers=names)).headers["Location"]

    def advance(self, url: str, hosts: tuple[str, ...], key: str) -> str:
        """Take the next step of an order, whoever took the last. Return the chain at its end."""
        with self._refusing():
            order = messages.Order.from_json(self._post(url).json())
            if order.status in (messages.STATUS_PENDING, messages.STATUS_INVALID):
                for each in order.authorizations or ():
                    self._authorize(each, trigger=order.status == messages.STATUS_PENDING)
            if order.status == messages.STATUS_INVALID:
                text = str(order.error or "the order has become invalid")
                raise Refusal(text, is_final=True, code=_code(order.error))
            if order.status == messages.STATUS_READY:
                request = x509.load_pem_x509_csr(crypto_util.make_csr(key.encode(), list(hosts)))
                finalization = messages.CertificateRequest(csr=request)
                self._post_step(order.finalize, finalization, "orderNotReady")
            is_done = order.status == messages.STATUS_VALID
            return self._post(order.certificate).text if is_done else ""

    def _authorize(self, url: str, *, trigger: bool) -> None:
        authorization = messages.Authorization.from_json(self._post(url).json())
        if authorization.status == messages.STATUS_VALID:
            return
        offered = [e for e in authorization.challenges if isinstance(e.chall, challenges.HTTP01)]
        if not offered:
            raise Refusal("it offers no challenge by HTTP", is_final=True)
        if error := offered[0].error:
            raise Refusal(error.detail or str(error), is_final=True, code=_code(error))
        if trigger and offered[0].status == messages.STATUS_PENDING and url not in self._triggered:
            self._triggered.add(url)
            self._post_step(offered[0].uri, offered[0].chall.response(self._key), "malformed")

    def _read_directory(self) -> None:
        self._network.session.mount("https://", _Trusting(self._settings.authorities))
        self._directory = self._repeating(
            lambda: client.ClientV2.get_directory(self._settings.server, self._network)
        )

    def _renewal_url(self) -> str:
        return str(self._directory.to_partial_json().get("renewalInfo", "")).rstrip("/")

    def _post_step(self, url: str, body: Any, when_taken: str) -> None:
        """Take a step that a former leader, or a request that seemed to fail, may have taken.

        The authority then responds with a conflict, or with the error `when_taken`.
        """
        try:
            self._post(url, body)
        except errors.Error as error:
            if not isinstance(error, errors.ConflictError) and _code(error) != when_taken:
                raise

    def _post(self, url: str, body: Any = None) -> requests.Response:
        nonces = self._directory["newNonce"]
        return self._repeating(lambda: self._network.post(url, body, new_nonce_url=nonces))

    def _repeating[T](self, request: Callable[[], T]) -> T:
        """Repeat a request after an error that may pass. Each attempt gets a new nonce."""
        attempt = unanswered = 0
        while True:
            attempt += 1
            try:
                return request()
            except requests.exceptions.SSLError:
                raise
            except OSError:
                unanswered += 1
                if unanswered == UNANSWERED_ATTEMPTS or not self._wait(attempt, 0.0):
                    raise
            except errors.Error as error:
                may_pass = self._status >= 500 or _code(error) == "badNonce"
                if not (may_pass and self._wait(attempt, self.pause)):
                    raise

    def _wait(self, attempt: int, asked: float) -> bool:
        """Wait for the next attempt, and return whether there is to be one."""
        if attempt >= ATTEMPTS or asked > RETRY_AFTER_MAX:
            return False
        return not self._closed.wait(max(asked, backoff.delay(*PAUSE_SECONDS, attempt)))

    def _note(self, response: requests.Response, **_: Any) -> None:
        text = response.headers.get("Retry-After", "").strip()
        self._status, self.pause = response.status_code, 0.0
        if text.isdecimal():
            self.pause = float(text[:9])
        elif date := email.utils.parsedate_tz(text):
            self.pause = max(0.0, email.utils.mktime_tz(date) - self._clock())

    @contextlib.contextmanager
    def _refusing(self) -> Iterator[None]:
        try:
            yield
        except requests.exceptions.SSLError as error:
            raise Refusal(f"its certificate is not trusted ({_root(error)})") from None
        except OSError as error:
            raise Refusal(f"it cannot be reached ({_root(error)})") from None
        except (errors.Error, jose_errors.Error, *_MALFORMED) as error:
            detail = error.detail if isinstance(error, messages.Error) else ""
            text = detail or f"its response with the status {self._status} makes no sense"
            if self._status >= 500 and not detail:
                text = f"it responds with the status {self._status}"
            raise Refusal(text, self.pause, is_final=self._is_final(), code=_code(error)) from None

    def _is_final(self) -> bool:
        return 400 <= self._status < 500 and self._status != 429


def _code(error: BaseException | None) -> str:
    return (error.code or "") if isinstance(error, messages.Error) else ""


def _root(error: BaseException) -> BaseException:
    """The outer errors of `requests` only add the addresses of Python objects."""
    while inner := error.__cause__ or error.__context__:
        error = inner
    return error
