"""The stand-in for etcd, which only answers `/health`, because the API server holds the store.

    python -I -S etcd.py PARENT_PID [FLAGS OF ETCD]

It is run as a file and imports no more than it needs, so that it starts in a few milliseconds.
"""

import contextlib
import os
import signal
import socket
import sys

FLAG = "--listen-client-urls="
SECURITY = ("auth", "cert", "key", "tls", "ca-file", "cipher")
"""Parts of the names of flags that concern security."""
PARENT_SECONDS = 0.25
"""Seconds between checks that the parent process still runs."""
HEALTHY = b'200 OK\r\nConnection: close\r\nContent-Length: 17\r\n\r\n{"health":"true"}'
MISSING = b"404 Not Found\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"


def main(parent: str, *flags: str) -> str | None:
    """Serve until SIGTERM or the end of the parent process, or return an error message."""
    for flag in flags:
        if any(part in (name := flag.partition("=")[0]) for part in SECURITY) and name[0] == "-":
            return f"etcd: Podling's stand-in cannot honor {name}, which concerns security"
    url = next((each.removeprefix(FLAG) for each in flags if each.startswith(FLAG)), "")
    host, _, port = url.partition(",")[0].removeprefix("http://").rpartition(":")
    if not url.startswith("http://") or not port.isdecimal():
        return f"etcd: Podling's stand-in needs {FLAG}http://HOST:PORT"
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: sys.exit())
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        listener = socket.create_server((host.strip("[]"), int(port)), family=family)
    except OSError as error:
        return f"etcd: cannot listen on {url}: {error}"
    listener.settimeout(PARENT_SECONDS)
    while os.getppid() == int(parent):
        with contextlib.suppress(OSError), listener.accept()[0] as connection:
            connection.settimeout(1.0)
            is_health = connection.recv(4096).startswith(b"GET /health")
            connection.sendall(b"HTTP/1.1 " + (HEALTHY if is_health else MISSING))
    return None


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
