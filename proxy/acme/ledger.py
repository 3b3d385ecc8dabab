"""Stores the account's key and the records of orders as Secrets in kube-system."""

import base64
import contextlib
import logging

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import acme, meta
from podling.kube.objects.errors import NotFound
from podling.proxy.acme import records, tls_files
from podling.proxy.acme.records import Record

log = logging.getLogger(__name__)

ACCOUNT = f"{acme.SETTINGS}-account"


class Ledger:
    """Only the leader writes, and the store refuses a former one, so one reading is enough."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.account_key = ""
        self.thumbprint = ""
        """It is empty until `load` has succeeded."""
        self.records: dict[str, Record] = {}

    async def load(self) -> None:
        """Read past the informers, which may lack the last writes of the previous leader."""
        selector = f"type={records.TYPE}"
        stored = await self._client.list(kinds.SECRET, acme.NAMESPACE, field_selector=selector)
        for secret in stored.items:
            try:
                self.records[meta.name(secret)] = records.from_secret(secret)
            except ValueError as error:
                log.warning("ignoring the Secret %s: %s", meta.key(secret), error)
        try:
            account = await self._client.get(kinds.SECRET, ACCOUNT, acme.NAMESPACE)
        except NotFound:
            new = {"metadata": {"name": ACCOUNT}, "stringData": {"key": tls_files.new_key()}}
            account = await self._client.create(kinds.SECRET, new, acme.NAMESPACE)
        self.account_key = base64.b64decode(account["data"]["key"]).decode()
        self.thumbprint = tls_files.thumbprint(self.account_key)

    def get(self, server: str, hosts: tuple[str, ...] = ()) -> Record:
        blank = Record(server, hosts)
        return self.records.get(blank.name, blank)

    async def save(self, record: Record) -> Record:
        """The record counts at once, so that concurrent orders see each other in the budget."""
        self.records[record.name] = record
        secret = records.to_secret(record)
        try:
            await self._client.update(kinds.SECRET, secret)
        except NotFound:
            await self._client.create(kinds.SECRET, secret)
        return record

    async def prune(self, now: float) -> None:
        """Delete the records in which everything has been over for a week."""
        for name in list(self.records):
            record = self.records[name]
            end = tls_files.validity(record.chain, record.key, record.hosts).end
            last = max(end, record.next_attempt(), *(each.time for each in record.orders))
            if last < now - records.WEEK:
                del self.records[name]
                with contextlib.suppress(NotFound):
                    await self._client.delete(kinds.SECRET, name, acme.NAMESPACE)
