"""What the client pod reports about a server that follows a script."""

import json
import socket
import threading

import pytest

from podling.drill import client_script
from podling.drill.record import Request

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


@pytest.fixture
def requests(capsys):
    def run(count, *connections):
        """Each connection is a list of replies, after the last of which the server closes it."""

        def serve():
            for replies in connections:
                with listener.accept()[0] as accepted:
                    for reply in replies:
                        accepted.recv(4096)
                        accepted.sendall(reply)

        with socket.create_server(("127.0.0.1", 0)) as listener:
            threading.Thread(target=serve, daemon=True).start()
            timeout = 30 if connections else 0.05
            target = client_script.Target("http://web/ä b", "web", *listener.getsockname(), timeout)
            connection = client_script.Connection(target)
            for _ in range(count):
                connection.get()
            connection.close()
        return [Request(**json.loads(line)) for line in capsys.readouterr().out.splitlines()]

    return run


@pytest.mark.parametrize(
    ("reply", "error"),
    [
        (OK, ""),
        (OK.replace(b"200", b"302"), ""),
        (OK.replace(b"200", b"404"), "status 404"),
        (OK[:-1], "connection lost"),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n", "connection lost"),
        (b"", "connection lost"),
    ],
)
def test_only_a_whole_response_below_400_is_a_success(requests, reply, error):
    (request,) = requests(1, [reply])
    assert (request.error, request.may_have_crossed) == (error, False)


def test_silence_is_a_timeout(requests):
    assert requests(1)[0].failure == "timeout"


def test_a_kept_connection_that_was_just_closed_is_opened_again(requests, monkeypatch):
    monkeypatch.setattr(client_script, "CROSSING_SECONDS", 60)
    first, second, third = requests(3, [OK, OK], [OK])
    assert first.port == second.port
    assert not third.failure


def test_a_kept_connection_that_is_closed_later_fails_its_request(requests, monkeypatch):
    monkeypatch.setattr(client_script, "CROSSING_SECONDS", 0)
    _, second = requests(2, [OK, b""])
    assert (second.failure, second.may_have_crossed) == ("broken", True)
