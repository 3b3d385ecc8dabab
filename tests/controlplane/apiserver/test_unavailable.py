"""A replica that is starting or stale says so, and denies nothing for lack of a cache."""

import asyncio
import contextlib

import pytest

from podling.controlplane.apiserver.frontends.grpc.callers import Caller, current_caller
from podling.controlplane.apiserver.frontends.grpc.objects import ObjectsService
from podling.controlplane.apiserver.storage.api_errors import to_api_error
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.apiserver.storage.trial_write import trial_write
from podling.controlplane.apiserver.users import ANONYMOUS_USER, AUTHENTICATED, User
from podling.controlplane.clusterpb import cluster_pb2 as pb
from podling.kube.objects.errors import ApiError, ServiceUnavailable
from tests.controlplane.apiserver.api import (
    ADMIN,
    CONFIG_MAPS,
    PODS,
    config_map,
    running_api,
)
from tests.controlplane.apiserver.custom_resources.definitions import CRONTABS
from tests.controlplane.apiserver.faulty_replica import Store, starting
from tests.twin import objects as a
from tests.virtual_time import in_virtual_time

NODE = User("system:node:a", ("system:nodes", AUTHENTICATED))
CRONTAB = pb.Kind(api_version="stable.example.com/v1", kind="Crontab")
FAULTS = pytest.mark.parametrize("fault", ["paused", "cut"])


class Call:
    """What gRPC passes to a service."""

    async def send_initial_metadata(self, _):
        pass


def objects_of(api):
    current_caller.set(Caller(ADMIN))
    return ObjectsService(api.core)


async def assert_unavailable(call):
    with pytest.raises((ApiError, StorageError)) as caught:
        await call
    error = caught.value
    assert (error if isinstance(error, ApiError) else to_api_error(error)).code == 503


@contextlib.asynccontextmanager
async def healthy():
    async with starting(None) as api:
        await api.core.ready()
        yield api


@contextlib.asynccontextmanager
async def stale(fault):
    async with healthy() as api:
        api.storage.fault = fault
        await asyncio.sleep(11)
        yield api


def token_of(api, account):
    tokens = api.core.authentication.tokens
    spec = {"expirationSeconds": 600, "audiences": list(tokens.audiences)}
    return tokens.issue(account, None, None, spec)[0]


@FAULTS
@pytest.mark.parametrize("replica", [starting, stale])
@in_virtual_time
async def test_what_the_cache_lacks_is_unavailable_at_every_door(replica, fault):
    async with replica(fault) as api:
        for user, url in (
            (ADMIN, CRONTABS),
            (ADMIN, "/apis/stable.example.com/v1"),
            (ADMIN, "/apis/apps/v1/namespaces/default/deployments/a/new"),
            (ADMIN, f"{CONFIG_MAPS}/new?resourceVersion=0"),
            (ADMIN, f"{CONFIG_MAPS}?resourceVersion=999"),
            (ADMIN, f"{CONFIG_MAPS}?resourceVersion=1&watch=true"),
            (NODE, f"{CONFIG_MAPS}/new"),
            (ANONYMOUS_USER, "/api/v1/namespaces/kube-public/configmaps/cluster-info"),
        ):
            api.user = user
            assert (await api.get(url)).status == 503, url
        api.user = ADMIN
        assert (await api.post(CONFIG_MAPS, config_map("a"))).status == 503

        account = {"metadata": {"name": "new", "namespace": "default", "uid": "1"}}
        for token in (token_of(api, account), "abcdef.0123456789abcdef"):
            with pytest.raises(ServiceUnavailable):
                await api.core.authentication.callers.request(None, f"Bearer {token}")

        objects = objects_of(api)
        await assert_unavailable(objects.Get(pb.GetRequest(kind=CRONTAB, name="a"), Call()))
        await assert_unavailable(anext(objects.Watch(pb.WatchRequest(kind=CRONTAB), Call())))


@in_virtual_time
async def test_a_starting_replica_publishes_no_partial_list_of_kinds():
    async with starting("cut") as api:
        for url in ("/apis", "/openapi/v3"):
            assert (await api.get(url)).status == 503
        assert (await api.get("/version")).status == 200


@in_virtual_time
async def test_requests_that_wait_for_the_start_see_all_that_is_stored():
    store = Store()
    limits = {"limits": [{"type": "Container", "default": {"cpu": "1"}}]}
    async with running_api(store, lean=True) as first:
        prefix = "/api/v1/namespaces/default"
        await first.create(f"{prefix}/limitranges", a.thing("LimitRange", "a", spec=limits))
        account = await first.create(f"{prefix}/serviceaccounts", a.thing("ServiceAccount", "a"))
    async with starting(None, store) as api:
        created = await api.create(PODS, a.pod())
        assert created["spec"]["containers"][0]["resources"]["limits"] == {"cpu": "1"}
    async with starting(None, store) as api:
        bearer = f"Bearer {token_of(api, account)}"
        user = await api.core.authentication.callers.request(None, bearer)
        assert user.name == "system:serviceaccount:default:a"


@in_virtual_time
async def test_a_trial_write_fails_without_a_quorum():
    store = Store()
    store.fault = "cut"
    assert not await trial_write(store)


@in_virtual_time
async def test_a_stale_replica_still_serves_what_it_has():
    async with stale("cut") as api:
        for url in (
            "/apis",
            f"{PODS}?resourceVersion=0",
            "/api/v1/namespaces/default?resourceVersion=0",
        ):
            assert (await api.get(url)).status == 200
        review = {"spec": {"token": "unknown"}}
        await api.create("/apis/authentication.k8s.io/v1/tokenreviews", review)


@FAULTS
@in_virtual_time
async def test_watches_outlast_an_election_and_a_lost_quorum_but_not_a_cut(fault):
    async with healthy() as api:
        watch = await api.watch(PODS)
        request = pb.WatchRequest(kind=pb.Kind(api_version="v1", kind="Pod"), bookmarks=True)
        events = objects_of(api).Watch(request, Call())
        await anext(events)
        api.storage.fault = fault
        await asyncio.sleep(30)
        api.storage.has_quorum = True
        for state in (None, fault, None):
            api.storage.fault = state
            await asyncio.sleep(5)
        assert not watch.task.done()

        api.storage.fault = fault
        async with asyncio.timeout(11):
            await watch.ended()
            assert await anext(events, None) is None
        assert b"lost contact" in (await api.get("/readyz")).body

        api.storage.fault = None
        await asyncio.sleep(1)
        assert (await api.get("/readyz")).status == 200
        await api.watch(f"{PODS}?resourceVersion=0")
