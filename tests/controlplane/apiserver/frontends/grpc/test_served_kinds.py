"""`Objects.Kinds`, called on the service itself."""

import pytest

from podling.controlplane.apiserver.frontends.grpc.callers import Caller
from podling.controlplane.apiserver.users import ANONYMOUS_USER, AUTHENTICATED, User
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube.objects import errors
from tests.controlplane.apiserver.custom_resources.definitions import define, definition, version
from tests.controlplane.apiserver.faulty_replica import starting
from tests.controlplane.apiserver.frontends.grpc.both_doors import kinds_of
from tests.virtual_time import in_virtual_time


async def test_every_kind_is_listed_as_discovery_describes_it(api):
    await define(api)
    response = await kinds_of(api)
    found = {(each.kind.api_version, each.kind.kind): each for each in response.kinds}
    assert found.keys() == {(each.kind.api_version, each.kind.kind) for each in api.core.catalogue}
    assert (len(found), response.warnings) == (len(response.kinds), [])
    assert found["stable.example.com/v1", "Crontab"] == cluster_pb2.ServedKind(
        kind={"api_version": "stable.example.com/v1", "kind": "Crontab"},
        resource="crontabs",
        namespaced=True,
        verbs=["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"],
        subresources=["scale", "status"],
        short_names=["cr"],
        preferred=True,
    )
    assert not found["v1", "Node"].namespaced


async def test_each_kind_prefers_the_best_version_that_has_it(api):
    await define(api, definition(version("v1"), version("v2", storage=False)))
    await define(api, definition(version("v1"), plural="widgets"))
    assert {
        (each.resource, each.kind.api_version[-2:]): each.preferred
        for each in (await kinds_of(api)).kinds
        if each.kind.api_version.startswith("stable.")
    } == {("crontabs", "v2"): True, ("crontabs", "v1"): False, ("widgets", "v1"): True}


@pytest.mark.whole_api
async def test_only_authenticated_callers_may_list_kinds(api):
    assert (await kinds_of(api, Caller(User("bob", (AUTHENTICATED,))))).kinds
    with pytest.raises(errors.Forbidden):
        await kinds_of(api, Caller(ANONYMOUS_USER))


@in_virtual_time
async def test_a_starting_replica_gives_no_partial_list():
    async with starting("cut") as api:
        with pytest.raises(errors.ServiceUnavailable):
            await kinds_of(api)
