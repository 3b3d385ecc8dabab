"""Talks to an authority with the library `acme`. Every call blocks, and so does the import."""

import contextlib
import email.utils
import ssl
from collections.abc import Iterator
from typing import Any

import requests
from acme import challenges, client, crypto_util, errors, messages
from cryptography import x509
from josepy import errors as jose_errors
from josepy import jwa, jwk
from requests.adapters import HTTPAdapter

from podling.aiokit.timing.clock import WallClock
from podling.kube.objects.acme import Settings
from podling.proxy.acme.refusals import Refusal

SECONDS = 15
NONCE_ATTEMPTS = 5
_MALFORMED = ValueError, LookupError, TypeError, AttributeError
"""What the library raises for a response that is not the expected JSON."""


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
        self.pause = 0.0
        """The seconds of `Retry-After` in the last response."""

    def close(self) -> None:
        self._network.session.close()

    def log_in(self) -> None:
        """Create the account, or find it by its key."""
        with self._refusing():
            self._network.session.mount("https://", _Trusting(self._settings.authorities))
            self._directory = client.ClientV2.get_directory(self._settings.server, self._network)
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

    def order(self, hosts: tuple[str, ...]) -> str:
        """Place an order, and return its URL."""
        with self._refusing():
            names = [messages.Identifier(typ=messages.IDENTIFIER_FQDN, value=one) for one in hosts]
            response = self._post(self._directory["newOrder"], messages.NewOrder(identifiers=names))
            return response.headers["Location"]

    def advance(self, url: str, hosts: tuple[str, ...], key: str) -> str:
        """Take the next step of an order, whoever took the last. Return the chain at its end."""
        with self._refusing():
            order = messages.Order.from_json(self._post(url).json())
            if order.status in (messages.STATUS_PENDING, messages.STATUS_INVALID):
                for each in order.authorizations or ():
                    self._authorize(each, trigger=order.status == messages.STATUS_PENDING)
            if order.status == messages.STATUS_INVALID:
                raise Refusal(str(order.error or "the order has become invalid"), is_final=True)
            if order.status == messages.STATUS_READY:
                request = x509.load_pem_x509_csr(crypto_util.make_csr(key.encode(), list(hosts)))
                self._post(order.finalize, messages.CertificateRequest(csr=request))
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
            raise Refusal(error.detail or str(error), is_final=True)
        if trigger and offered[0].status == messages.STATUS_PENDING and url not in self._triggered:
            self._triggered.add(url)
            try:
                self._post(offered[0].uri, offered[0].chall.response(self._key))
            except messages.Error as refusal:
                # The validation that a former leader began may just have ended.
                if refusal.code != "malformed":
                    raise

    def _post(self, url: str, body: Any = None) -> requests.Response:
        """The library repeats a request with a bad nonce only once."""
        nonces = self._directory["newNonce"]
        for _ in range(NONCE_ATTEMPTS - 1):
            try:
                return self._network.post(url, body, new_nonce_url=nonces)
            except messages.Error as error:
                if error.code != "badNonce":
                    raise
        return self._network.post(url, body, new_nonce_url=nonces)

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
            is_final = 400 <= self._status < 500 and self._status != 429
            raise Refusal(text, self.pause, is_final=is_final) from None


def _root(error: BaseException) -> BaseException:
    """The outer errors of `requests` only add the addresses of Python objects."""
    while inner := error.__cause__ or error.__context__:
        error = inner
    return error
