"""Servers are judged as Go judges them, before anything is sent to them."""

import asyncio
import base64
import contextlib
import json
import shutil
import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import uvloop
from hypothesis import given
from hypothesis import strategies as st

from podling.aiokit import certificate_fields
from podling.aiokit.tls import verifying_context
from tests.aiokit.certificate_cases import HOST, cases
from tests.aiokit.generated_chains import generated

FORGED = "a forged leaf with the CA's subject"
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


def is_trusted(case):
    try:
        verifying_context(cadata=case.bundle).verify([one.der for one in case.chain], case.host)
    except ssl.SSLError:
        return False
    return True


@pytest.mark.slow
@needs_go
def test_go_agrees_with_the_table():
    assert verdicts_of_go(cases()) == {name: not case.error for name, case in cases().items()}


@pytest.mark.slow
@needs_go
def test_go_agrees_on_generated_chains():
    chains = {str(seed): generated(seed) for seed in range(1500)}
    expected = verdicts_of_go(chains)
    assert 0.25 < sum(expected.values()) / len(chains) < 0.75
    assert {seed: is_trusted(case) for seed, case in chains.items()} == expected


def test_writing_without_a_handshake_does_not_skip_the_check(tmp_path):
    case = cases()[FORGED]
    context = verifying_context(cadata=case.bundle)
    with pytest.raises(ssl.SSLCertVerificationError):
        connect(case.server(tmp_path), context, step=lambda client: client.write(b"secret"))


def test_the_system_is_trusted_only_without_a_bundle(tmp_path, monkeypatch):
    case = cases()["ordinary"]
    (tmp_path / "system.pem").write_bytes(case.bundle)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))
    connect(case.server(tmp_path), verifying_context())
    with pytest.raises(ssl.SSLCertVerificationError):
        connect(case.server(tmp_path), verifying_context(cadata=cases()["RSA 1024"].bundle))


def send_blocking(plain, context):
    with context.wrap_socket(plain, server_hostname=HOST) as wrapped:
        wrapped.sendall(b"secret")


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
    "send", [send_blocking, send_on(asyncio.SelectorEventLoop), send_on(uvloop.new_event_loop)]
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
