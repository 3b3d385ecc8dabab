"""Classes, conflicts, Secrets and Events."""

from podling.kube import kinds
from podling.proxy.http_core.table import Certificate
from podling.proxy.ingress import classes, names
from podling.proxy.ingress.reading import SHARE_ANNOTATION
from tests.proxy.certificates import secret, self_signed, trusting
from tests.proxy.ingress.objects import ingress
from tests.waiting import until

ANN = {"Authorization": "Basic YW5uOnNlY3JldA=="}


def ingress_class(name, controller, *, default=False):
    made = classes.built_in(default=default)
    return made | {
        "metadata": made["metadata"] | {"name": name},
        "spec": {"controller": controller},
    }


async def test_nothing_is_opened_or_created_without_an_ingress(world):
    await world.backends("web")
    await world.lead()
    assert not world.get(kinds.SERVICE, names.ENTRANCE)
    await world.create(ingress("web", "web/ web"))
    await world.expect("web/", "web")
    await world.client.delete(kinds.INGRESS, "web", "default")
    await until(lambda: not world.sockets.opened, "the ports are closed")


async def test_an_upgraded_cluster_leaves_ingresses_without_a_class_alone(world):
    await world.backends("web")
    await world.lead(default_class=False)
    await world.create(
        ingress_class("nginx", names.CONTROLLER),
        ingress("classless", "classless/ web"),
        ingress("old", "old/ web", annotations={"kubernetes.io/ingress.class": "podling"}),
        ingress("adopted", "adopted/ web", ingressClassName="nginx"),
    )
    await world.expect("adopted/", "web")
    assert [await world.outcome(url) for url in ("old/", "classless/")] == ["web", 404]


async def test_the_class_gives_way_to_another_default(world):
    await world.create(ingress_class("traefik", "traefik.io/ingress-controller", default=True))
    await until(
        lambda: not classes.is_default(world.get(kinds.INGRESS_CLASS, "podling")), "it gives way"
    )
    await world.create(ingress("web", "web/ web"))
    assert (await world.client.get(kinds.INGRESS, "web", "default"))["spec"][
        "ingressClassName"
    ] == "traefik"


async def test_turning_it_off_removes_all_that_it_made(world):
    tls = [{"secretName": "tls"}]
    alias = ingress_class("nginx", names.CONTROLLER)
    await world.create(alias, ingress("web", "web/ web", tls=tls, ingressClassName="nginx"))
    await world.give_address()

    def made():
        return [
            world.get(kinds.INGRESS, "default/web")["status"]["loadBalancer"],
            world.get(kinds.SERVICE, names.ENTRANCE),
            world.get(kinds.ROLE, "default/podling:ingress"),
            world.get(kinds.ROLE_BINDING, "default/podling:ingress"),
        ]

    await until(lambda: all(made()), "everything is there")
    assert [rule["resourceNames"] for rule in made()[2]["rules"]] == [["tls"]]
    await world.lead(enabled=False)
    await until(lambda: not any(made()) and not world.sockets.opened, "everything is gone")


async def test_a_host_belongs_to_the_namespace_that_named_it_first(world):
    await world.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "other"}})
    await world.backends("web")
    await world.backends("thief", namespace="other")
    await world.create(
        ingress("first", "shop/ web"),
        ingress("second", "shop/login thief", "own/ thief", namespace="other"),
        ingress("third", "shop/ missing"),
    )
    assert "default/first" in await world.event("second", "HostConflict")
    assert "default/first" in await world.event("third", "PathConflict")
    await world.expect("own/", "thief")
    assert await world.outcome("shop/login") == "web"
    patch = {"metadata": {"annotations": {SHARE_ANNOTATION: "other"}}}
    await world.client.patch(kinds.INGRESS, "first", patch, "default")
    await world.expect("shop/login", "thief")


async def test_a_secret_that_does_not_match_is_reported_and_a_new_one_is_picked_up(world):
    first, second = self_signed("shop"), self_signed("shop")
    await world.backends("web")
    mismatched = secret("tls", Certificate(first.chain, second.key))
    await world.create(mismatched, ingress("web", "shop/ web", tls=[{"secretName": "tls"}]))
    assert "does not match" in await world.event("web", "InvalidSecret")
    await world.expect("shop/", "web")
    for certificate in (first, second):
        await world.client.patch(kinds.SECRET, "tls", secret("tls", certificate), "default")
        await world.expect("shop/", "web", ssl=trusting(certificate))


async def test_the_port_for_tls_stays_open_while_an_ingress_changes_its_secret(world):
    old, new = self_signed("shop"), self_signed("shop")
    await world.backends("web")
    web = ingress("web", "shop/ web", tls=[{"secretName": "old"}])
    await world.create(secret("old", old), secret("new", new), web)
    await world.expect("shop/", "web", ssl=trusting(old))
    opened = dict(world.sockets.opened)
    await world.client.patch(
        kinds.INGRESS, "web", {"spec": {"tls": [{"secretName": "new"}]}}, "default"
    )
    await world.expect("shop/", "web", ssl=trusting(new))
    assert world.sockets.opened == opened
    await world.client.delete(kinds.SECRET, "new", "default")
    await until(lambda: world.sockets.opened != opened, "the port is closed")


async def test_basic_authentication_refuses_everyone_until_its_secret_exists(world):
    await world.backends("web")
    await world.create(
        ingress("web", "shop/ web", nginx={"auth-type": "basic", "auth-secret": "users"})
    )
    await world.expect("shop/", 503)
    await world.create(secret("users", {"auth": b"ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="}))
    await world.expect("shop/", 401)
    assert await world.outcome("shop/", headers=ANN) == "web"


async def test_a_missing_service_is_reported_and_used_once_it_exists(world):
    await world.create(ingress("web", "shop/ late"))
    assert "default/late" in await world.event("web", "BackendNotFound")
    await world.expect("shop/", 503)
    await world.backends("late")
    await world.expect("shop/", "late")
