"""The program of a canary pod, which prints what it sees of the cluster. It needs only Python."""

import contextlib
import os
import signal
import socket
import threading
import time

PAUSE_SECONDS = 0.3
REQUEST_SECONDS = 1.0


def report(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def responds(host: str) -> bool:
    try:
        with socket.socket() as connection:
            connection.settimeout(REQUEST_SECONDS)
            connection.connect((host, int(os.environ["PORT"])))
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return connection.recv(1024).startswith(b"HTTP")
    except OSError:
        return False


def follow_changes() -> None:
    """Report the mounted value, the Service that `latest` points to, and whether that responds."""
    seen = set()

    def note(fact: str) -> None:
        if fact not in seen:
            seen.add(fact)
            report(fact)

    while True:
        time.sleep(PAUSE_SECONDS)
        path = os.environ["CONFIG"] + "/value"
        with contextlib.suppress(OSError), open(path, encoding="ascii") as file:
            note(f"ConfigMap {file.read()}")
        try:
            name, _, addresses = socket.gethostbyname_ex("latest." + os.environ["DOMAIN"])
        except OSError:
            continue
        change = name.partition(".")[0]
        note(f"DNS {change}")
        if f"Service {change}" not in seen and responds(addresses[0]):
            note(f"Service {change}")


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    report("started", time.perf_counter())
    threading.Thread(target=follow_changes, daemon=True).start()
    while True:
        start = time.perf_counter()
        succeeded = responds("web." + os.environ["DOMAIN"])
        report("call", start, time.perf_counter(), succeeded)
        time.sleep(PAUSE_SECONDS)


if __name__ == "__main__":
    main()
