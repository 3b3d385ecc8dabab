"""A service broker for key-value stores, which it also serves. Each store is an SQLite file.

python3 broker.py DIRECTORY
"""

import logging
import os
import secrets
import signal
import sqlite3
import sys
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

from flask import Flask, abort, request
from openbrokerapi import api, errors
from openbrokerapi import service_broker as osb
from openbrokerapi.catalog import ServicePlan

FOLDER = Path(sys.argv[1])
PLANS = {"small": 1 << 20, "large": 100 << 20}  # The size of a store in bytes.
PAGE = 4096


def file_of(instance: str) -> Path:
    return FOLDER / f"{instance}.db"


def query(instance: str, statement: str, *values: Any) -> list[Any]:
    """Run one statement in an instance's store, within the size of its plan."""
    with closing(sqlite3.connect(file_of(instance), isolation_level=None)) as store:
        (size,) = store.execute("SELECT size FROM plan").fetchone()
        store.execute(f"PRAGMA max_page_count = {size // PAGE}")
        return store.execute(statement, values).fetchall()


def create(instance: str, size: int) -> None:
    new = file_of(instance).with_suffix(".new")
    new.unlink(missing_ok=True)
    with closing(sqlite3.connect(new)) as store:
        store.executescript(
            f"""PRAGMA page_size = {PAGE};
            CREATE TABLE plan AS SELECT {size} AS size;
            CREATE TABLE bindings (id TEXT PRIMARY KEY, token TEXT);
            CREATE TABLE entries (key TEXT PRIMARY KEY, value BLOB);"""
        )
    new.rename(file_of(instance))


class Broker(osb.ServiceBroker):
    """Provisions in the background, and does everything else at once."""

    def __init__(self) -> None:
        self._worker = ThreadPoolExecutor(1)
        self._work: dict[str, Future[None]] = {}

    def catalog(self) -> osb.Service:
        plans = [ServicePlan(name, name, f"{size >> 20} MiB") for name, size in PLANS.items()]
        return osb.Service("key-value-1", "key-value", "A key-value store", True, plans)

    def provision(self, instance_id: str, details: Any, async_allowed: bool, **_: Any) -> Any:
        size = PLANS[details.plan_id]
        if file_of(instance_id).exists():
            if query(instance_id, "SELECT size FROM plan") != [(size,)]:
                raise errors.ErrInstanceAlreadyExists
            return osb.ProvisionedServiceSpec(osb.ProvisionState.IDENTICAL_ALREADY_EXISTS)
        if not async_allowed:
            raise errors.ErrAsyncRequired
        if instance_id not in self._work or self._work[instance_id].done():
            self._work[instance_id] = self._worker.submit(create, instance_id, size)
        return osb.ProvisionedServiceSpec(osb.ProvisionState.IS_ASYNC, operation="create")

    def last_operation(self, instance_id: str, **_: Any) -> osb.LastOperation:
        if instance_id in self._work and not self._work[instance_id].done():
            return osb.LastOperation(osb.OperationState.IN_PROGRESS)
        if file_of(instance_id).exists():
            return osb.LastOperation(osb.OperationState.SUCCEEDED)
        return osb.LastOperation(osb.OperationState.FAILED, "the store could not be created")

    def deprovision(self, instance_id: str, **_: Any) -> osb.DeprovisionServiceSpec:
        if not file_of(instance_id).exists():
            raise errors.ErrInstanceDoesNotExist
        file_of(instance_id).unlink()
        self._work.pop(instance_id, None)
        return osb.DeprovisionServiceSpec(is_async=False)

    def bind(self, instance_id: str, binding_id: str, **_: Any) -> osb.Binding:
        if not file_of(instance_id).exists():
            raise errors.ErrBadRequest("there is no such instance")
        new = secrets.token_urlsafe()
        query(instance_id, "INSERT OR IGNORE INTO bindings VALUES (?, ?)", binding_id, new)
        [(token,)] = query(instance_id, "SELECT token FROM bindings WHERE id = ?", binding_id)
        states = osb.BindState
        state = states.SUCCESSFUL_BOUND if token == new else states.IDENTICAL_ALREADY_EXISTS
        url = f"{os.environ['BROKER_URL']}/stores/{instance_id}"
        return osb.Binding(state, {"url": url, "token": token})

    def unbind(self, instance_id: str, binding_id: str, **_: Any) -> osb.UnbindSpec:
        removal = "DELETE FROM bindings WHERE id = ? RETURNING id"
        if not (file_of(instance_id).exists() and query(instance_id, removal, binding_id)):
            raise errors.ErrBindingDoesNotExist
        return osb.UnbindSpec(is_async=False)


app = Flask(__name__)
app.config["MAX_CONTENT_LENGTH"] = 1 << 20
login = api.BrokerCredentials(os.environ["BROKER_USERNAME"], os.environ["BROKER_PASSWORD"])
app.register_blueprint(api.get_blueprint(Broker(), login, logging.getLogger("broker")))


@app.route("/stores/<instance>/<key>", methods=["GET", "PUT"])
def entry(instance: str, key: str) -> bytes:
    """The service itself, for those who have the token of a binding."""
    if not file_of(instance).exists():
        abort(404)
    if not query(instance, "SELECT 1 FROM bindings WHERE token = ?", request.headers["X-Token"]):
        abort(403)
    if request.method == "PUT":
        try:
            query(instance, "REPLACE INTO entries VALUES (?, ?)", key, request.get_data())
        except sqlite3.OperationalError as error:
            abort(413 if error.sqlite_errorcode == sqlite3.SQLITE_FULL else 503)
    found = query(instance, "SELECT value FROM entries WHERE key = ?", key)
    return found[0][0] if found else abort(404)


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
app.run("0.0.0.0", 8080)
