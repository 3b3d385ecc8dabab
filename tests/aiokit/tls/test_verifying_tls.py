"""Servers are judged as Go judges them, before anything is sent to them."""

import asyncio
import base64
import contextlib
import datetime
import json
import shutil
import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest
import uvloop
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from hypothesis import given
from hypothesis import strategies as st

from podling.aiokit.tls import certificate_chains, certificate_fields
from podling.aiokit.tls.third_parties import verifying_context
from tests.aiokit.tls.certificate_cases import HOST, authority, cases, leaf
from tests.aiokit.tls.generated_chains import generated

FORGED = "a forged leaf with the CA's subject"
MAPPED_IPV4 = bytes(10) + b"\xff\xff"
needs_go = pytest.mark.skipif(not shutil.which("go"), reason="needs Go")


def connect(server, context, host=HOST, step=lambda client: client.do_handshake()):
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = context.wrap_bio(down, up, server_hostname=host)
    serving = server.wrap_bio(up, down, server_side=True)
    with contextlib.suppress(ssl.SSLWantReadError):
        step(client)
    with contextlib.suppress(ssl.SSLWantReadError):
        serving.do_handshake()
    step(client)


@pytest.mark.parametrize("name", cases())
def test_the_verdict_is_that_of_go(name, tmp_path):
    case = cases()[name]
    server = case.server(tmp_path)
    with pytest.raises(ssl.SSLError, match=case.error) if case.error else contextlib.nullcontext():
        connect(server, verifying_context(cadata=case.bundle), case.host)


def verdicts_of_go(named_cases):
    servers = {
        name: {"Chain": [one.der for one in case.chain], "Bundle": case.bundle, "Host": case.host}
        for name, case in named_cases.items()
    }
    text = json.dumps(servers, default=lambda data: base64.b64encode(data).decode())
    program = Path(__file__).parent / "go_verdicts" / "main.go"
    return json.loads(subprocess.check_output(["go", "run", program], input=text, text=True))


def has_mapped_address(case):
    """Go 1.27 refuses such a certificate, but the Go that builds Kubernetes 1.37 accepts it."""
    return any(MAPPED_IPV4 in one.der for one in case.chain)


def is_trusted(case):
    try:
        verifying_context(cadata=case.bundle).verify([one.der for one in case.chain], case.host)
    except ssl.SSLError:
        return False
    return True


@pytest.mark.release
@needs_go
def test_go_agrees_with_the_table():
    expected = {name: not (it.error or has_mapped_address(it)) for name, it in cases().items()}
    assert verdicts_of_go(cases()) == expected


@pytest.mark.release
@needs_go
def test_go_agrees_on_generated_chains():
    chains = {str(seed): generated(seed) for seed in range(1500)}
    expected = verdicts_of_go(chains)
    assert 0.25 < sum(expected.values()) / len(chains) < 0.75
    own = {seed: is_trusted(it) and not has_mapped_address(it) for seed, it in chains.items()}
    assert own == expected


def test_writing_without_a_handshake_does_not_skip_the_check(tmp_path):
    case = cases()[FORGED]
    context = verifying_context(cadata=case.bundle)
    with pytest.raises(ssl.SSLCertVerificationError):
        connect(case.server(tmp_path), context, step=lambda client: client.write(b"secret"))


def test_a_server_cannot_renegotiate():
    assert verifying_context().options & ssl.OP_NO_RENEGOTIATION


@pytest.mark.parametrize(
    "public",
    [
        ec.generate_private_key(ec.SECP256K1()).public_key(),
        rsa.RSAPublicNumbers(65537, 2**1023 - 1).public_key(),
    ],
)
def test_a_leaf_with_a_weak_key_is_refused(public):
    ca = authority()
    weak = leaf(ca, key=SimpleNamespace(public_key=lambda: public))
    with pytest.raises(ssl.SSLCertVerificationError, match="insecure or unsupported"):
        verifying_context(cadata=ca.pem).verify([weak.der], HOST)


@pytest.mark.parametrize(
    ("now", "is_valid"),
    [
        ("2019-12-31T23:59:59Z", False),
        ("2020-01-01T00:00:00Z", True),
        ("2021-01-01T00:00:00Z", True),
        ("2021-01-01T00:00:01Z", False),
    ],
)
def test_a_certificate_is_valid_from_its_first_second_to_its_last(now, is_valid):
    chain = [certificate_fields.parse(leaf(None, years=(2020, 2021)).der)]
    with contextlib.nullcontext() if is_valid else pytest.raises(certificate_chains.Untrusted):
        certificate_chains.verify(chain, chain, HOST, datetime.datetime.fromisoformat(now))


def test_a_certificate_that_is_cut_off_is_malformed():
    with pytest.raises(ValueError, match="malformed"):
        certificate_fields.parse(cases()["ordinary"].chain[0].der[:-1])


def test_a_certificate_cannot_have_two_lists_of_names():
    other = x509.UnrecognizedExtension(x509.ObjectIdentifier("2.5.29.99"), b"\x30\0")
    twice = leaf(None, other).der.replace(b"\6\3\x55\x1d\x63", b"\6\3\x55\x1d\x11")
    with pytest.raises(ValueError, match="duplicate extension"):
        certificate_fields.parse(twice)


def test_the_system_is_trusted_only_without_a_bundle(tmp_path, monkeypatch):
    case = cases()["ordinary"]
    (tmp_path / "system.pem").write_bytes(case.bundle)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))
    connect(case.server(tmp_path), verifying_context())
    with pytest.raises(ssl.SSLCertVerificationError):
        connect(case.server(tmp_path), verifying_context(cadata=cases()["RSA 1024"].bundle))


def test_files_and_text_add_to_what_is_trusted(tmp_path):
    first, second = cases()["ordinary"], cases()["RSA 1024"]
    (tmp_path / "ca.pem").write_bytes(first.bundle)
    context = verifying_context(cafile=tmp_path / "ca.pem")
    context.load_verify_locations(cadata=f"# größe\n{second.bundle.decode()}")
    for case in first, second:
        connect(case.server(tmp_path), context)


def test_the_checks_can_be_turned_off_as_in_any_context(tmp_path):
    forged, context = cases()[FORGED], verifying_context(cadata=cases()["ordinary"].bundle)
    context.check_hostname = False
    connect(cases()["ordinary"].server(tmp_path), context, host="another")
    with pytest.raises(ssl.SSLCertVerificationError):
        connect(forged.server(tmp_path), context)
    context.verify_mode = ssl.CERT_NONE
    connect(forged.server(tmp_path), context)


def test_the_time_of_day_is_read():
    der = leaf(None).der.replace(b"200101000000Z", b"200101123456Z")
    assert str(certificate_fields.parse(der).not_before) == "2020-01-01 12:34:56+00:00"


def send_blocking(plain, context):
    with context.wrap_socket(plain, server_hostname=HOST) as wrapped:
        wrapped.sendall(b"secret")


def send_without_handshake(plain, context):
    with context.wrap_socket(plain, server_hostname=HOST, do_handshake_on_connect=False) as wrapped:
        wrapped.send(b"secret")


def send_on(loop_factory):
    async def send(plain, context):
        _, writer = await asyncio.open_connection(sock=plain, ssl=context, server_hostname=HOST)
        writer.write(b"secret")
        writer.close()

    def run(plain, context):
        with asyncio.Runner(loop_factory=loop_factory) as runner:
            runner.run(send(plain, context))

    return run


@pytest.mark.parametrize(
    "send",
    [
        send_blocking,
        send_without_handshake,
        send_on(asyncio.SelectorEventLoop),
        send_on(uvloop.new_event_loop),
    ],
)
def test_an_unverified_server_receives_nothing(send, tmp_path):
    case = cases()[FORGED]
    near, far = socket.socketpair()

    def receive():
        with contextlib.suppress(OSError), case.server(tmp_path).wrap_socket(far, True) as wrapped:
            return wrapped.recv()

    with ThreadPoolExecutor() as pool:
        received = pool.submit(receive)
        with near, pytest.raises(ssl.SSLCertVerificationError):
            send(near, verifying_context(cadata=case.bundle))
    assert not received.result()


@given(st.integers(0, 300), st.binary(max_size=3), st.integers(0, 3))
def test_a_damaged_certificate_is_parsed_or_refused_with_a_value_error(position, new, removed):
    der = cases()["ordinary"].chain[0].der
    damaged = der[:position] + new + der[position + removed :]
    with contextlib.suppress(ValueError):
        assert certificate_fields.parse(damaged).der == damaged
