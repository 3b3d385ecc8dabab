"""A compose project with a site and a service that keeps the site's orders in a volume."""

import shlex
from pathlib import Path

from tests.machines.lan import Machine

CLAIM = "shop/orders"
COMPOSE = """\
services:
  web:
    build: web
    command: python3 server.py
    environment: {STORE: store}
    ports: [8000]
    depends_on: [store]
  store:
    build: store
    command: python3 server.py
    ports: [8000]
    volumes: [orders:/data]
volumes:
  orders:
"""
SERVER = Path(__file__).with_name("shop_server.py").read_text()


def create_folder(machine: Machine, page: str) -> None:
    machine("mkdir -p shop/web shop/store")
    write(machine, "compose.yaml", COMPOSE)
    for service in ("web", "store"):
        write(machine, f"{service}/server.py", SERVER)
        write(machine, f"{service}/index.html", page)


def write(machine: Machine, path: str, text: str) -> None:
    """Write a file in the project's folder."""
    machine(f"printf %s {shlex.quote(text)} >shop/{path}")
