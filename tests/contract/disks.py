"""What every implementation of `Disks` must do. A subclass provides the fixture `rig`."""

from contextlib import AbstractContextManager
from typing import Protocol

import pytest
from msgspec.structs import replace

from podling.controlplane.controllers.storage.copies.disks import (
    Arrival,
    DiskError,
    Disks,
    HolderError,
    InUse,
    Order,
    Replica,
    Source,
)
from podling.kube.objects.volume_state import Directory, Mark, Version
from tests.waiting import until

A, B, C = NODES = "node-a", "node-b", "node-c"
CLUSTER, FIRST = 7, Version(1, 0)


class Rig(Protocol):
    """Three running machines with the nodes `NODES`. A directory's name says which one has it."""

    disks: Disks

    def write(self, folder: str, content: str | None) -> None:
        """Create a directory if necessary, and replace its content. With "", it is empty.

        None removes the directory, and leaves its mark.
        """

    def read(self, folder: str) -> str | None:
        """Return what `write` was given."""

    def read_aside(self, node: str, path: str) -> str: ...

    def pod(self, folder: str) -> AbstractContextManager[object]:
        """Let a running pod have a volume."""

    async def stop(self, node: str) -> None:
        """Turn a machine off."""


def at(node, name="v"):
    return f"local.podling.io/{node}/{name}"


def order(*names, owner=A, holder=B, identity="id", version=FIRST, closed=0):
    sources = (Source(at(owner, name), identity, version, closed) for name in names or ["v"])
    return Order(CLUSTER, owner, holder, tuple(sources), 30.0)


async def adopted(rig, content="one", name="v"):
    rig.write(at(A, name), content)
    await rig.disks.adopt(A, at(A, name), "id")


async def copied(rig, **options):
    [version] = (await rig.disks.copy(order(**options))).versions.values()
    return version


async def mark(rig, node=A):
    return (await rig.disks.look(node, [at(node)])).owned[at(node)].directory.mark


async def copies(rig, node=B):
    return (await rig.disks.look(node)).copies


async def aside(rig, node):
    return [rig.read_aside(node, path) for path in (await rig.disks.look(node)).aside]


async def followed(rig, *names):
    """Request copies that follow their volumes, and return that request."""
    asked = replace(order(*names), interval=0.1, began=12.5)
    assert (await rig.disks.copy(asked)).is_following
    return asked


async def until_unfollowed(rig):
    async def has_ended():
        return not (await rig.disks.look(A)).following

    await until(has_ended, "the following ends")


class DisksContract:
    async def test_a_disk_report_lists_all_registered_volume_directories_or_only_the_requested_ones(
        self, rig
    ):
        await adopted(rig)
        rig.write(at(A, "new"), "")
        assert sorted(rig.disks.members()) == list(NODES)
        assert list((await rig.disks.look(A)).owned) == [at(A)]
        owned = (await rig.disks.look(A, [at(A, "new"), at(A, "lost")])).owned
        assert owned[at(A, "new")].directory == Directory(None, is_empty=True)
        assert owned[at(A, "lost")].directory == Directory(None, exists=False)
        with rig.pod(at(A)):
            assert (await rig.disks.look(A)).owned[at(A)].is_used
        assert not (await rig.disks.look(A)).owned[at(A)].is_used

    async def test_registering_a_directory_again_resets_its_version_only_if_the_volume_id_differs(
        self, rig
    ):
        await adopted(rig)
        version = await copied(rig)
        await rig.disks.adopt(A, at(A), "id")
        assert (await mark(rig)).version == version > FIRST
        await rig.disks.adopt(A, at(A), "other")
        assert ((await mark(rig)).identity, (await mark(rig)).version) == ("other", FIRST)

    async def test_a_copy_gets_a_new_version_only_if_the_volume_has_changed(self, rig):
        await adopted(rig)
        first = await copied(rig)
        assert await copied(rig, version=first) == first
        rig.write(at(A), "two")
        assert (second := await copied(rig, version=first)) > first
        assert await copies(rig) == {"v": Replica(CLUSTER, "id", second)}

    async def test_a_copy_stores_the_time_at_which_it_was_requested(self, rig):
        await adopted(rig)
        await rig.disks.copy(replace(order(), began=12.5))
        assert (await rig.disks.look(B)).moments == {"v": 12.5}

    async def test_a_move_delivers_the_latest_content_and_is_idempotent(self, rig):
        await adopted(rig)
        first = await copied(rig)
        rig.write(at(A), "two")
        arrival = Arrival(at(B), "id", await copied(rig, version=first, closed=3))
        assert (await mark(rig)).closed == 3
        assert await rig.disks.arrive(B, arrival) == Version(2, arrival.version.serial)
        assert (rig.read(at(B)), await copies(rig)) == ("two", {})
        rig.write(at(B), "three")
        assert await rig.disks.arrive(B, arrival) == (await mark(rig, B)).version
        assert (rig.read(at(B)), await aside(rig, B)) == ("three", [])

    async def test_the_last_copy_before_a_move_is_refused_while_a_pod_uses_the_volume(self, rig):
        await adopted(rig)
        with rig.pod(at(A)):
            version = await copied(rig)
            with pytest.raises(InUse):
                await copied(rig, closed=4)
        assert (await copies(rig))["v"].version == version
        await copied(rig, closed=2)
        assert (await mark(rig)).closed == 4

    @pytest.mark.parametrize("content", ["", None])
    async def test_an_emptied_or_missing_volume_never_replaces_its_copy(self, rig, content):
        await adopted(rig)
        version = await copied(rig)
        rig.write(at(A), content)
        with pytest.raises(DiskError, match=r"emptied|missing") as refusal:
            await copied(rig, version=version)
        assert not isinstance(refusal.value, HolderError)
        await rig.disks.arrive(B, Arrival(at(B), "id", version))
        assert rig.read(at(B)) == "one"

    async def test_a_volume_directory_that_was_once_missing_must_not_come_back_empty(self, rig):
        await adopted(rig)
        with rig.pod(at(A)):
            await copied(rig)
        rig.write(at(A), None)
        assert (await mark(rig)).expects_data

    async def test_a_volume_that_its_own_pod_has_emptied_is_still_copied(self, rig):
        await adopted(rig, "")
        with rig.pod(at(A)):
            rig.write(at(A), "one")
            first = await copied(rig)
            rig.write(at(A), "")
            assert await copied(rig, version=first) > first

    async def test_a_directory_with_another_volume_id_or_version_than_expected_is_not_copied(
        self, rig
    ):
        await adopted(rig)
        for other in (
            {"identity": "other"},
            {"version": Version(1, 1)},
            {"version": Version(2, 0)},
        ):
            with pytest.raises(DiskError):
                await copied(rig, **other)
        assert await copies(rig) == {}

    async def test_a_directory_that_is_older_than_its_copy_never_overwrites_the_copy(self, rig):
        await adopted(rig)
        version = await copied(rig)
        await rig.disks.adopt(A, at(A), "other")
        await adopted(rig, "old")
        for _ in range(3):
            with pytest.raises(DiskError):
                await copied(rig)
        assert (await copies(rig))["v"].version == version

    async def test_volumes_that_are_copied_together_are_all_updated_or_none_is(self, rig):
        await adopted(rig)
        await adopted(rig, name="w")
        await rig.disks.copy(order("v", "w"))
        assert (before := await copies(rig)).keys() == {"v", "w"}
        rig.write(at(A), "two")
        rig.write(at(A, "w"), None)
        with pytest.raises(DiskError):
            await rig.disks.copy(order("v", "w"))
        assert await copies(rig) == before

    async def test_a_copy_of_unrelated_data_is_kept_in_a_separate_folder_instead_of_overwritten(
        self, rig
    ):
        await adopted(rig)
        await copied(rig)
        rig.write(at(A), "two")
        await rig.disks.adopt(A, at(A), "other")
        await copied(rig, identity="other")
        assert ((await copies(rig))["v"].identity, await aside(rig, B)) == ("other", ["one"])

    async def test_a_move_needs_the_expected_copy_and_preserves_files_that_were_at_the_destination(
        self, rig
    ):
        await adopted(rig)
        version = await copied(rig)
        rig.write(at(B), "earlier")
        for node, identity, wanted in (
            (C, "id", version),
            (B, "other", version),
            (B, "id", Version(1, version.serial + 1)),
            (B, "id", Version(2, 0)),
        ):
            with pytest.raises(DiskError):
                await rig.disks.arrive(node, Arrival(at(node), identity, wanted))
        assert rig.read(at(B)) == "earlier"
        await rig.disks.arrive(B, Arrival(at(B), "id", version))
        assert (rig.read(at(B)), await aside(rig, B)) == ("one", ["earlier"])

    @pytest.mark.parametrize("sets_aside", [False, True])
    async def test_a_copy_is_removed_only_if_it_still_has_the_expected_version(
        self, rig, sets_aside
    ):
        await adopted(rig)
        replica = Replica(CLUSTER, "id", await copied(rig))
        await rig.disks.drop_copy(B, "v", replace(replica, version=FIRST), sets_aside=sets_aside)
        assert await copies(rig) == {"v": replica}
        for _ in range(2):
            await rig.disks.drop_copy(B, "v", replica, sets_aside=sets_aside)
        assert (await copies(rig), await aside(rig, B)) == ({}, ["one"] * sets_aside)
        assert await copied(rig, version=replica.version) > replica.version

    @pytest.mark.parametrize("sets_aside", [False, True])
    async def test_a_volume_directory_is_removed_only_if_it_is_unchanged_and_unused(
        self, rig, sets_aside
    ):
        await adopted(rig)
        await rig.disks.drop_directory(A, at(A), Mark("other"), sets_aside=sets_aside)
        with rig.pod(at(A)):
            await rig.disks.drop_directory(A, at(A), await mark(rig), sets_aside=sets_aside)
        assert rig.read(at(A)) == "one"
        await rig.disks.drop_directory(A, at(A), await mark(rig), sets_aside=sets_aside)
        assert (rig.read(at(A)), await mark(rig)) == (None, None)
        assert await aside(rig, A) == ["one"] * sets_aside

    async def test_removing_a_volume_directory_that_is_already_gone_removes_its_metadata(self, rig):
        await adopted(rig)
        rig.write(at(A), None)
        await rig.disks.drop_directory(A, at(A), await mark(rig), sets_aside=True)
        assert (await mark(rig), await aside(rig, A)) == (None, [])

    async def test_a_failed_copy_says_whether_the_receiving_machine_is_at_fault(self, rig):
        await adopted(rig)
        await rig.stop(B)
        with pytest.raises(HolderError):
            await copied(rig)
        await rig.stop(A)
        with pytest.raises(DiskError) as failure:
            await copied(rig, holder=C)
        assert not isinstance(failure.value, HolderError)
        with pytest.raises(DiskError):
            await rig.disks.look(A)

    async def test_a_following_copy_gets_changes_without_another_request(self, rig):
        await adopted(rig)
        asked = await followed(rig)
        assert (await rig.disks.look(A, [at(A)])).following == {at(A): asked}
        first = (await copies(rig))["v"].version
        rig.write(at(A), "two")

        async def has_risen():
            return (await copies(rig))["v"].version > first

        await until(has_risen, "the copy has a new version")
        assert (await copies(rig))["v"].version <= (await mark(rig)).version

    async def test_a_following_copy_of_an_idle_volume_stays_recent_and_keeps_its_version(self, rig):
        await adopted(rig)
        await followed(rig)
        before, ages = await copies(rig), []

        async def has_fallen():
            ages.append((await rig.disks.look(B)).ages["v"])
            return ages[-1] < max(ages)

        await until(has_fallen, "the copy's age is reset")
        assert await copies(rig) == before

    async def test_a_copy_without_an_interval_does_not_follow_but_has_an_age_and_a_size(self, rig):
        await adopted(rig)
        answer = await rig.disks.copy(order())
        own = await rig.disks.look(A)
        assert (answer.is_following, own.following, own.sizes) == (False, {}, answer.sizes)
        assert (await rig.disks.look(B)).ages["v"] >= 0

    @pytest.mark.parametrize("cause", ["stop", "copy", "adopt", "arrive", "drop"])
    async def test_a_request_about_one_volume_ends_the_following_of_all_that_go_with_it(
        self, rig, cause
    ):
        await adopted(rig)
        await adopted(rig, name="w")
        await followed(rig, "v", "w")
        replica = (await copies(rig))["v"]
        match cause:
            case "stop":
                for _ in range(2):
                    await rig.disks.stop_following(A, at(A))
            case "copy":
                await copied(rig, holder=C)
            case "adopt":
                await rig.disks.adopt(A, at(A), "other")
            case "arrive":
                await rig.disks.arrive(B, Arrival(at(B), "id", replica.version))
            case "drop":
                await rig.disks.drop_copy(B, "v", replica, sets_aside=False)
        await until_unfollowed(rig)

    @pytest.mark.parametrize("content", ["", None])
    async def test_a_following_copy_is_not_replaced_by_an_emptied_or_missing_volume(
        self, rig, content
    ):
        await adopted(rig)
        await followed(rig)
        version = (await copies(rig))["v"].version
        rig.write(at(A), content)
        await until_unfollowed(rig)
        await rig.disks.arrive(B, Arrival(at(B), "id", version))
        assert rig.read(at(B)) == "one"

    async def test_the_last_copy_before_a_move_takes_over_from_a_following_one(self, rig):
        await adopted(rig)
        await followed(rig)
        rig.write(at(A), "two")
        version = await copied(rig, closed=3)
        assert not (await rig.disks.look(A)).following
        await rig.disks.arrive(B, Arrival(at(B), "id", version))
        assert rig.read(at(B)) == "two"
