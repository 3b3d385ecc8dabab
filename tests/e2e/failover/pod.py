"""The pod of `test_failover`. It has no timeouts, and it watches and writes at every replica."""

import contextlib
import itertools
import json
import os
import ssl
import threading
import time
from http.client import HTTPException, HTTPSConnection
from pathlib import Path

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
SERVICE = "{KUBERNETES_SERVICE_HOST}:{KUBERNETES_SERVICE_PORT}".format_map(os.environ)
SECRETS = f"/api/v1/namespaces/{(ACCOUNT / 'namespace').read_text()}/secrets"
TOKEN = (ACCOUNT / "token").read_text()
HEADERS = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
TLS = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
watchers = {}


def connect_to_each_replica():
    by_certificate = {}
    while len(by_certificate) < 3:
        with contextlib.suppress(OSError):
            connection = HTTPSConnection(SERVICE, context=TLS)
            connection.connect()
            by_certificate[connection.sock.getpeercert(True)] = connection
        time.sleep(0.05)
    return by_certificate.values()


def watch(connection):
    version = ""
    while True:
        with contextlib.suppress(OSError, HTTPException, KeyError, ValueError):
            connection.request("GET", f"{SECRETS}?watch=1&resourceVersion={version}", None, HEADERS)
            for line in connection.getresponse():
                metadata = json.loads(line)["object"]["metadata"]
                version = metadata.get("resourceVersion", "")  # After an error, it starts over.
                watchers.setdefault(metadata["name"], set()).add(connection)
                if len(watchers[metadata["name"]]) == 3:
                    os.write(1, f"saw {metadata['name']}\n".encode())
        connection.close()
        time.sleep(0.2)


for each in connect_to_each_replica():
    threading.Thread(target=watch, args=(each,), daemon=True).start()
for number, each in enumerate(itertools.cycle(connect_to_each_replica())):
    try:
        each.request("POST", SECRETS, json.dumps({"metadata": {"name": f"pod-{number}"}}), HEADERS)
        os.write(1, f"wrote {json.load(each.getresponse())['metadata']['name']}\n".encode())
    except (OSError, HTTPException, KeyError) as error:
        os.write(1, f"failed {error!r}\n".encode())
        each.close()
    time.sleep(0.2)
