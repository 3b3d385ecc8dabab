"""What the client pod reports about a server that follows a script."""

import json
import socket
import threading

import pytest

from podling.tools.drill import client_script
from podling.tools.drill.record import Request

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
UNREAD = None


@pytest.fixture
def requests(capsys, monkeypatch):
    monkeypatch.setattr(client_script, "PAUSE_SECONDS", 0)
    monkeypatch.setattr(client_script, "CROSSING_SECONDS", 60)

    def run(count, *connections, seen=None, **options):
        """Each connection is a list of replies, after the last of which the server closes it."""

        def serve():
            for replies in connections:
                with listener.accept()[0] as accepted:
                    for reply in replies:
                        data = accepted.recv(4096, socket.MSG_PEEK if reply is UNREAD else 0)
                        if seen is not None:
                            seen.append(data)
                        accepted.sendall(reply or b"")

        with socket.create_server(("127.0.0.1", 0)) as listener:
            threading.Thread(target=serve, daemon=True).start()
            timeout = 30 if connections else 0.05
            target = client_script.Target(
                "", "http://web/ä b", "web", *listener.getsockname(), timeout, **options
            )
            connection = client_script.Connection(target)
            for _ in range(count):
                connection.report(keep=True)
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


def test_the_user_s_request_is_sent_and_its_status_is_expected(requests):
    seen = []
    options = {"method": "PUT", "headers": {"Key": "a"}, "statuses": [404]}
    wrong, right = requests(2, [OK, OK.replace(b"200", b"404")], seen=seen, **options)
    assert (wrong.error, right.error) == ("status 200", "")
    assert seen[0].startswith(b"PUT /%C3%A4%20b ")
    assert b"\r\nKey: a\r\n" in seen[0]


@pytest.mark.parametrize("last", [[], [UNREAD]])
def test_a_request_that_met_the_closing_of_an_idle_connection_is_sent_again(requests, last):
    first, second, third = requests(3, [OK, OK, *last], [OK])
    assert first.port == second.port
    assert not third.failure


def test_a_request_that_the_server_has_read_and_dropped_fails_however_soon(requests):
    assert requests(2, [OK, b""])[1].failure == "broken"
