"""How long packed images are kept."""

import asyncio
from dataclasses import replace

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.node.images.descriptors import MANIFEST, Descriptor
from podling.node.images.shared_store import SharedStore
from podling.operate.images import catalogue, collection, settling, stored_catalogue
from podling.operate.images.catalogue import FIRST_GRACE, GRACE, Catalogue, CatalogueError, Entry
from podling.operate.images.stored_catalogue import CONFIG_MAP, NAMESPACE
from podling.programs.replica import packed_images
from tests.podling.operate.images.stores import WEB, put

LATE = 2 * FIRST_GRACE


@pytest.fixture
def store(tmp_path):
    return SharedStore(tmp_path / "images")


@pytest.fixture
def kept_at(store, client):
    async def collect(now, *, may_remove=True, store=store):
        await collection.collect_alone(store, client, lambda: now, may_remove=may_remove)
        return [*store.held()]

    return collect


def revision(image):
    template = {"spec": {"containers": [{"name": "main", "image": image}]}}
    metadata = {"name": "old", "namespace": "default"}
    return {"metadata": metadata, "revision": 1, "data": {"spec": {"template": template}}}


async def test_an_image_that_a_user_has_packed_waits_a_week_for_a_workload(store, kept_at):
    name = put(store, "", b"code")
    store.await_use([name], 1)
    store.offer([put(store, WEB, b"loaded")])
    assert await kept_at(0) == await kept_at(FIRST_GRACE) == [name, WEB]
    assert await kept_at(FIRST_GRACE + 1) == [WEB]
    assert len([*store.folder.glob("layers/*")]) == 1


async def test_the_code_of_a_deploy_does_not_wait_that_long(store, kept_at):
    name = put(store, "", b"code")
    assert await kept_at(0) == await kept_at(GRACE) == [name]
    assert await kept_at(GRACE + 1) == []
    assert GRACE + 2 * packed_images.INTERVAL < 3600


@pytest.mark.parametrize(("packed", "is_kept"), [(50, False), (70, True)])
async def test_a_pod_that_no_listing_found_ends_the_wait_unless_it_was_packed_again(
    store, client, kept_at, packed, is_kept
):
    name = put(store, "", b"code")
    store.await_use([name], packed)
    event = {
        "metadata": {"name": "pulled"},
        "involvedObject": {"kind": "Pod", "namespace": "default", "name": "gone"},
        "reason": "Pulled",
        "message": f'Container image "{name}" already present on machine',
        "lastTimestamp": "1970-01-01T00:01:00Z",
    }
    await client.create(kinds.EVENT, event, "default")
    assert await kept_at(100) == await kept_at(100 + GRACE) == [name]
    assert await kept_at(101 + GRACE) == [name] * is_kept


async def test_an_image_is_kept_for_a_while_after_its_last_revision(store, client, kept_at):
    name = put(store, "", b"code")
    await client.create(kinds.CONTROLLER_REVISION, revision(name))
    assert await kept_at(0) == await kept_at(LATE) == [name]
    await client.delete(kinds.CONTROLLER_REVISION, "old", "default")
    assert await kept_at(LATE) == await kept_at(LATE + GRACE) == [name]
    assert await kept_at(LATE + GRACE + 1, may_remove=False) == [name]
    assert await kept_at(LATE + GRACE + 1) == []


async def test_the_record_of_a_release_keeps_an_image_but_no_other_config_map(
    store, client, kept_at
):
    recorded, other = put(store, "", b"recorded"), put(store, "", b"other")
    for name, image, labels in (("a", recorded, {"podling.io/release": "3"}), ("b", other, {})):
        record = {"metadata": {"name": name, "labels": labels}, "data": {"images": f"{image}\n"}}
        await client.create(kinds.CONFIG_MAP, record, "default")
    await kept_at(0)
    assert await kept_at(LATE) == [recorded]


async def test_publishing_again_renews_the_grace(store, kept_at):
    name = put(store, "", b"code")
    await kept_at(0)
    store.offer([name])
    assert await kept_at(LATE) == [name]


async def test_a_machine_that_was_off_does_not_bring_back_a_collected_image(
    store, kept_at, tmp_path
):
    other = SharedStore(tmp_path / "other")
    name = put(store, "", b"code")
    put(other, "", b"code")
    assert await kept_at(0) == await kept_at(0, store=other) == [name]
    assert await kept_at(LATE) == await kept_at(LATE, store=other) == []
    put(other, "", b"code")
    assert await kept_at(LATE, store=other) == [name]


async def test_images_that_a_restored_catalogue_lacks_are_entered_again(store, client, kept_at):
    name = put(store, "", b"code")
    await kept_at(0)
    await client.delete(kinds.CONFIG_MAP, CONFIG_MAP, NAMESPACE)
    assert await kept_at(LATE) == [name] == [*(await stored_catalogue.read(client)).images]
    assert await kept_at(LATE + FIRST_GRACE) == [name]


async def test_nothing_is_removed_if_a_listing_fails(store, api, kept_at):
    class WithoutPods:
        async def request(self, request, **options):
            if request.path == kinds.POD.path():
                raise TransportError("the connection was lost")
            return await api.request(request, **options)

    name = put(store, "", b"code")
    await kept_at(0)
    with pytest.raises(TransportError):
        client = Client(WithoutPods(), user_agent="test")
        await collection.collect_alone(store, client, lambda: LATE, may_remove=True)
    assert await kept_at(1) == [name]


async def test_simultaneous_changes_are_all_kept(client):
    entry = Entry(Descriptor(MANIFEST, "sha256:0", 1))
    edits = (stored_catalogue.edit(client, lambda c, n=n: c.adding(n, entry)) for n in "abc")
    await asyncio.gather(*edits)
    assert sorted((await stored_catalogue.read(client)).images) == [*"abc"]


def test_a_full_catalogue_takes_no_new_name():
    entry = Entry(Descriptor(MANIFEST, "sha256:0", 1))
    full = Catalogue(images=dict.fromkeys(map(str, range(catalogue.IMAGES_MAX)), entry))
    assert full.adding("0", replace(entry, expires=1)).images["0"].expires == 1
    with pytest.raises(CatalogueError, match="its limit"):
        full.adding("new", entry)


@pytest.mark.parametrize("text", ["", "[]", '{"version": 2}', '{"version": 1, "images": 3}'])
def test_a_damaged_or_later_catalogue_is_refused(text):
    with pytest.raises(CatalogueError, match="cannot be read"):
        catalogue.decode(text)


async def test_an_image_that_is_packed_again_during_the_listing_keeps_its_week(
    store, api, client, kept_at
):
    class Publishing:
        async def request(self, request, **options):
            if request.path == kinds.POD.path():
                store.await_use([name], 5)
                await settling.settle(store, client, lambda: 5, "", may_write=True)
            return await api.request(request, **options)

    name = put(store, "", b"code")
    await client.create(kinds.CONTROLLER_REVISION, revision(name))
    await kept_at(0)
    await collection.collect(Client(Publishing(), user_agent="test"), lambda: 5, may_remove=True)
    assert (await stored_catalogue.read(client)).images[name].expires == 5 + FIRST_GRACE


def test_an_image_that_is_not_packed_code_is_never_collected():
    kept = Catalogue(images={WEB: Entry(Descriptor(MANIFEST, "sha256:0", 1))})
    for now in (0, LATE):
        kept = kept.collected(set(), {}, now, may_remove=True)
    assert [*kept.images] == [WEB]


async def test_a_machine_keeps_what_it_has_loaded_or_has_yet_to_enter(store, client):
    def settle(may_write):
        return settling.settle(store, client, lambda: 0, "a", may_write=may_write)

    names = [put(store, "", b"code"), put(store, WEB, b"loaded")]
    store.offer(names)
    await settle(may_write=True)
    await stored_catalogue.edit(client, lambda each: each.without(names))
    store.offer(names[:1])
    await settle(may_write=False)
    assert sorted(store.held()) == sorted(names)


async def test_a_project_s_unused_code_can_be_removed_at_once(store, client, kept_at):
    unused, named, packed = (put(store, "", each) for each in (b"unused", b"named", b"packed"))
    project = unused.partition("@")[0].rpartition("/")[2]
    store.await_use([packed], 1)
    await client.create(kinds.CONTROLLER_REVISION, revision(named))
    await kept_at(0)
    await collection.remove_unused(client, "other")
    assert await kept_at(0) == [unused, named, packed]
    await collection.remove_unused(client, project)
    assert await kept_at(0) == [named, packed]
