"""The proxy answers challenges by itself."""

from podling.kube.objects import acme
from tests.proxy.ingress.objects import ingress

THUMBPRINT = "t" * 43
CHALLENGES = ".well-known/acme-challenge"


async def test_a_challenge_is_answered_despite_restrictions_and_only_for_own_hosts(world):
    notes = {acme.WANTED: "true", acme.ACCOUNT: THUMBPRINT}
    closed = {"force-ssl-redirect": "true", "allowlist-source-range": "192.0.2.0/24"}
    tls = [{"hosts": ["shop", "taken"], "secretName": "tls"}]
    await world.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}})
    await world.backends("solver", namespace="a")
    await world.backends("solver")
    await world.create(
        ingress("older", "taken/ solver", namespace="a"),
        ingress("web", "shop/ web", nginx=closed, annotations=notes, tls=tls),
        ingress("cert-manager", f"shop/{CHALLENGES}/{'c' * 43} solver"),
    )
    await world.expect(f"shop/{CHALLENGES}/{'c' * 43}", "solver")
    response = await world.fetch(f"shop/{CHALLENGES}/a-Token_1")
    assert await response.text() == f"a-Token_1.{THUMBPRINT}\n"
    assert await world.outcome(f"shop/{CHALLENGES}/a.html") == 404
    assert await world.outcome(f"taken/{CHALLENGES}/token") == "solver"
    assert await world.outcome("shop/") == 403
