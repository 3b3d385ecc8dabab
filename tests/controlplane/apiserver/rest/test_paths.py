"""Health, version, discovery, OpenAPI and metrics, through the REST function."""

import pytest
from prometheus_client.parser import text_string_to_metric_families

from podling.controlplane.apiserver.storage.interface import Unavailable
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.kube import versions
from tests.controlplane.apiserver.api import CONFIG_MAPS, Api, MemorySink, config_map, running_api
from tests.controlplane.apiserver.storage.failing_storage import FailingStorage
from tests.waiting import until


async def test_health_in_detail(api: Api) -> None:
    reply = await api.get("/readyz?verbose")
    assert reply.status == 200
    assert b"[+]watch-cache ok\n" in reply.body
    assert reply.body.endswith(b"readyz check passed\n")


async def test_a_stopping_server_is_not_ready_but_alive(api: Api) -> None:
    api.core.end_watches()
    reply = await api.get("/readyz")
    assert reply.status == 500
    assert b"[-]shutdown failed: the server is stopping" in reply.body
    assert (await api.get("/livez")).status == 200


async def test_checks_by_their_names(api: Api) -> None:
    api.core.end_watches()
    assert (await api.get("/readyz/etcd")).body == b"ok"
    assert (await api.get("/livez/ping")).body == b"ok"
    alone = await api.get("/readyz/shutdown")
    assert alone.status == 500
    assert alone.body == b"internal server error: the server is stopping\n"
    assert (await api.get("/readyz?exclude=shutdown")).body == b"ok"
    assert (await api.get("/readyz?exclude=etcd&exclude=shutdown&exclude=ping")).body == b"ok"
    reply = await api.get("/readyz?verbose&exclude=shutdown,none")
    assert reply.status == 200
    assert b"[+]shutdown excluded: ok\n" in reply.body
    assert b'warn: some health checks cannot be excluded: no matches for "none"\n' in reply.body


@pytest.mark.ci
async def test_the_root_lists_all_paths(api: Api) -> None:
    paths = (await api.get("/")).json["paths"]
    assert {"/api/v1", "/apis/apps", "/apis/apps/v1", "/livez/ping", "/openapi/v2"} <= set(paths)
    for path in paths:
        assert (await api.get(path)).status == 200, path


async def test_a_document_at_its_own_address_is_kept_for_ever(api: Api) -> None:
    paths = (await api.get("/openapi/v3")).json["paths"]
    address = paths["apis/apps/v1"]["serverRelativeURL"]
    assert "immutable" in (await api.get(address)).headers["Cache-Control"]
    moved = await api.get("/openapi/v3/apis/apps/v1?hash=OLD")
    assert (moved.status, moved.headers["Location"]) == (301, address)


async def test_the_version_is_text(api: Api) -> None:
    version = (await api.get("/version")).json
    assert (version["major"], version["minor"]) == ("1", str(versions.NEWEST))
    assert version["gitVersion"].startswith(versions.RELEASE)
    assert version["platform"].partition("/")[2] not in ("x86_64", "aarch64")  # Go has other names.


async def test_documents_are_not_sent_twice(api: Api) -> None:
    for path in ("/api", "/apis", "/api/v1", "/openapi/v3", "/openapi/v3/apis/apps/v1"):
        first = await api.get(path)
        assert first.status == 200
        again = await api.get(path, if_none_match=first.headers["ETag"])
        assert (again.status, again.body) == (304, b"")


async def test_metrics_have_upstreams_labels_and_no_series_for_each_nonsense(api: Api) -> None:
    await api.create(CONFIG_MAPS, config_map("a"))
    watch = await api.watch(f"{CONFIG_MAPS}?resourceVersion=1")
    await watch.brief(1)
    one = f"{CONFIG_MAPS}/a"
    for path in (one, CONFIG_MAPS, "/api/v1/configmaps", "/api/v1/nonsense", "/nonsense"):
        await api.get(path)
    await api.ask("PUT", f"{one}?dryRun=All", config_map("a"))
    await api.ask("PUT", f"{one}?dryRun=nonsense", config_map("a"))
    for content_type in ("application/merge-patch+json", "application/apply-patch+yaml"):
        await api.ask("PATCH", f"{one}?fieldManager=m", config_map("a"), content_type=content_type)
    await api.ask("DELETE", CONFIG_MAPS)
    await api.get("/api/v1/namespaces/default/pods/none/log")
    text = (await api.get("/metrics")).body.decode()
    samples = [each for family in text_string_to_metric_families(text) for each in family.samples]

    def series(name, *labels, **matching):
        return {
            " ".join(each.labels[label] for label in labels).strip()
            for each in samples
            if each.name == name and each.value and matching.items() <= each.labels.items()
        }

    own = {"group": "", "version": "v1", "resource": "configmaps", "component": "apiserver"}
    requests = series("apiserver_request_total", "verb", "scope", "dry_run", **own)
    assert requests == {
        *("GET resource", "LIST namespace", "LIST cluster", "WATCH namespace", "POST resource"),
        *("PUT resource All", "PUT resource invalid", "PATCH resource", "APPLY resource"),
        "DELETE namespace",
    }
    durations = "apiserver_request_duration_seconds_bucket"
    assert series(durations, "verb", "scope", "dry_run", le="60", **own) == requests
    assert series("apiserver_request_total", "verb", "code", subresource="log") == {"CONNECT 404"}
    assert series("apiserver_longrunning_requests", "verb", "scope", **own) == {"WATCH namespace"}
    assert "batch jobs" in series("apiserver_watch_cache_resource_version", "group", "resource")
    assert "nonsense" not in text


async def test_the_duration_of_a_streamed_list_ends_with_its_body(api: Api) -> None:
    for name in "abc":
        await api.create(CONFIG_MAPS, config_map(name, {"k": "v" * 200_000}))

    def observed() -> list[float]:
        return [
            each.value
            for family in text_string_to_metric_families(api.core.metrics.text().decode())
            for each in family.samples
            if each.name.endswith("_duration_seconds_count")
            and (each.labels.get("verb"), each.labels.get("resource")) == ("LIST", "configmaps")
        ]

    response = await api.core.handler.handle(api.request("GET", CONFIG_MAPS))
    assert response.stream is not None
    assert observed() == []
    await response.stream(MemorySink())
    assert observed() == [1, 1]


@pytest.mark.parametrize(
    ("method", "path", "status"),
    [
        ("POST", "/version", 405),
        ("GET", "/nonsense", 404),
        ("GET", "/livez/none", 404),
        ("GET", "/openapi/v3/apis/none/v1", 404),
        ("GET", "/apis/none", 404),
        ("PUT", "/api", 405),
    ],
)
async def test_other_paths_are_a_status(api: Api, method: str, path: str, status: int) -> None:
    reply = await api.ask(method, path)
    assert (reply.status, reply.json["kind"]) == (status, "Status")


async def test_metrics_can_be_limited_to_one_name(api: Api) -> None:
    await api.get(CONFIG_MAPS)
    text = (await api.get("/metrics?name[]=apiserver_request_total")).body.decode()
    names = {each.name for found in text_string_to_metric_families(text) for each in found.samples}
    assert names == {"apiserver_request_total"}


@pytest.mark.whole_api
async def test_metrics_are_for_some(api: Api) -> None:
    api.user = User("somebody", (AUTHENTICATED,))
    reply = await api.get("/metrics")
    assert reply.status == 403
    assert reply.json["message"] == 'forbidden: User "somebody" cannot get path "/metrics"'
    assert (await api.get("/api")).status == 200


async def test_a_server_whose_store_is_away_says_what_it_waits_for() -> None:
    store = FailingStorage()
    async with running_api(store) as api:
        api.core.cache.loaded.clear()
        reply = await api.get("/readyz")
        assert b"[-]watch-cache failed: the store has not been read yet" in reply.body
        listed = await api.get(CONFIG_MAPS + "?resourceVersion=0")
        assert listed.status in (503, 504)
        store.fail_next(Unavailable("no leader"))
        assert (await api.get(CONFIG_MAPS)).status == 503


@pytest.mark.ci
async def test_a_server_that_lost_its_store_is_not_ready_until_it_is_back() -> None:
    store = FailingStorage()
    async with running_api(store) as api:
        away = Unavailable("no leader")
        for _ in range(8):
            store.fail_next(away)
        store.drop_watches(away)
        await until(lambda: api.core.checks()["etcd"], "the loss to be noticed")
        reply = await api.get("/readyz")
        assert reply.status == 500
        assert b"[-]etcd failed: no leader" in reply.body
        await until(lambda: not api.core.checks()["etcd"], "the store to be found again")
        assert (await api.get("/readyz")).status == 200
