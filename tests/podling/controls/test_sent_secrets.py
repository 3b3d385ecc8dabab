"""The record of the values that clients have sent in Secrets."""

import base64
import json

import pytest

from podling.controlplane.apiserver.hook import Hook
from podling.controlplane.apiserver.request.messages import ApiRequest
from podling.controls.sent_secrets import SentSecrets
from podling.kube.objects import errors


def field(number, content):
    return bytes([number << 3 | 2, len(content)]) + content


TYPE = field(1, b"v1") + field(2, b"Secret")
PROTOBUF = b"k8s\0" + field(1, TYPE) + field(2, field(2, field(1, b"a") + field(2, b"three")))


async def test_values_are_recorded_in_every_encoding():
    hook = Hook()
    record = SentSecrets(hook)
    for body in b'{"data": {"a": "b25l"}}', b"{[", b"stringData: {a: two, b: shop}", PROTOBUF:
        hook.attached(body, "shop")
    response = await record.handle(ApiRequest("GET", "/"), "")
    values = map(base64.b64decode, json.loads(response.body)["values"])
    assert sorted(values) == [b"one", b"three", b"two"]
    with pytest.raises(errors.MethodNotAllowed):
        await record.handle(ApiRequest("DELETE", "/"), "")


async def test_a_full_record_refuses_to_give_a_part(monkeypatch):
    monkeypatch.setattr("podling.controls.sent_secrets.BYTES_MAX", 6)
    hook = Hook()
    record = SentSecrets(hook)
    for value in b"one", b"one", b"two":
        hook.attached(b"stringData: {a: %s}" % value, "shop")
    assert (await record.handle(ApiRequest("GET", "/"), "")).status == 200
    hook.attached(b"stringData: {a: three}", "shop")
    with pytest.raises(errors.BadRequest, match="cannot be hidden"):
        await record.handle(ApiRequest("GET", "/"), "")
