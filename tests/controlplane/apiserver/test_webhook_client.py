from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from podling.cluster.identity.certificates import Subject
from podling.controlplane.apiserver.webhook_client import WebhookClient, WebhookError
from tests.controlplane.apiserver.custom_resources.webhook import Webhook, running_webhook

REVIEW = {"request": {"uid": "1", "desiredAPIVersion": "e.io/v1", "objects": []}}


@pytest.fixture
async def client() -> AsyncIterator[WebhookClient]:
    client = WebhookClient(lambda namespace, name: "127.0.0.1" if name == "hook" else "")
    await client.start()
    yield client
    await client.stop()


@pytest.fixture
async def webhook(tmp_path: Path) -> AsyncIterator[Webhook]:
    subject = Subject("hook", host_names=("hook.system.svc",))
    async with running_webhook(tmp_path, subject) as running:
        yield running


async def test_a_service_is_reached_at_its_cluster_ip_under_its_own_name(
    client: WebhookClient, webhook: Webhook
) -> None:
    service = {"namespace": "system", "name": "hook", "path": "/convert", "port": webhook.port}
    config = {"service": service, "caBundle": webhook.client_config["caBundle"]}
    assert (await client.post(config, REVIEW))["response"]["uid"] == "1"
    for wrong, said in (
        ({**service, "namespace": "other"}, "certificate"),
        ({**service, "name": "none"}, 'service "none" not found'),
        ({**service, "path": "/nothing"}, "could not find the requested resource"),
    ):
        with pytest.raises(WebhookError, match=said):
            await client.post({**config, "service": wrong}, REVIEW)


async def test_a_server_that_the_bundle_does_not_vouch_for_is_not_asked(
    client: WebhookClient, webhook: Webhook
) -> None:
    with pytest.raises(WebhookError, match="certificate"):
        await client.post({"url": webhook.client_config["url"]}, REVIEW)
    assert webhook.reviews == 0
