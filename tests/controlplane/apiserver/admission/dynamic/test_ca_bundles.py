"""What a webhook's `caBundle` may contain, and what happens if it is unusable."""

import base64

import pytest

from tests.controlplane.apiserver.admission.dynamic.hooks import (
    ALLOWED,
    register,
)
from tests.controlplane.apiserver.api import CONFIG_MAPS, config_map


@pytest.mark.parametrize(
    ("before", "failure_policy", "status"),
    [("# größe\n", "Fail", 201), ("\ufeff", "Fail", 500), ("\ufeff", "Ignore", 201)],
)
async def test_comments_are_skipped_and_an_unusable_bundle_obeys_the_failure_policy(
    api, hooks, before, failure_policy, status
):
    webhook = hooks.webhook(ALLOWED, failurePolicy=failure_policy)
    bundle = before.encode() + base64.b64decode(hooks.bundle)
    webhook["clientConfig"]["caBundle"] = base64.b64encode(bundle).decode()
    await register(api, "validating", webhook)
    reply = await api.post(CONFIG_MAPS, config_map("a"))
    assert reply.status == status
    assert status == 201 or "unable to load root certificates" in reply.json["message"]
