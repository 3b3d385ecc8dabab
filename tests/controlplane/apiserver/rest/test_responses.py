"""What answers look like: media types, layout, compression and the headers that all have."""

import asyncio
import gzip
import struct
from typing import Any

import orjson
import pytest

from podling.controlplane.apiserver.request.negotiation import JSON, PROTOBUF, YAML
from podling.kube import protobuf
from podling.kube.encoding import protobuf_encoder, strict_yaml
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import CONFIG_MAPS, PODS, Api, MemorySink, config_map
from tests.controlplane.apiserver.custom_resources.definitions import CRONTABS, crontab, define

TABLE = "as=Table;v=v1;g=meta.k8s.io"
PARTIAL = "as=PartialObjectMetadata;v=v1;g=meta.k8s.io"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"


def events(stream: bytes) -> list[tuple[str, Object]]:
    """The events of a watch in protobuf."""
    found = []
    while stream:
        (length,) = struct.unpack(">I", stream[:4])
        event, stream = stream[4 : 4 + length], stream[4 + length :]
        type_ = event[2 : 2 + event[1]].decode()
        found.append((type_, protobuf.decode(event[event.index(b"k8s\0") :])))
    return found


@pytest.mark.parametrize(
    ("media_type", "read"),
    [(YAML, lambda body: strict_yaml.loads(body)[0]), (PROTOBUF, protobuf.decode)],
)
async def test_everything_comes_in_the_media_type_that_was_asked_for(
    api: Api, media_type: str, read: Any
) -> None:
    await api.create(CONFIG_MAPS, config_map("a", {"k": "1"}))
    await api.create(CONFIG_MAPS, config_map("b", {"text": "a\nb"}))
    for path in (
        f"{CONFIG_MAPS}/a",
        f"{CONFIG_MAPS}/none",
        CONFIG_MAPS,
        f"{CONFIG_MAPS}?limit=1",
        "/apis/apps/v1",
        "/api/v1/componentstatuses/scheduler",
    ):
        reply = await api.get(path, accept=media_type)
        assert reply.content_type == media_type
        assert read(reply.body) == (await api.get(path)).json
    created = await api.post(CONFIG_MAPS, config_map("c", {"k": "3"}), accept=media_type)
    assert read(created.body)["metadata"]["name"] == "c"


@pytest.mark.parametrize("budget", [0, 1 << 20, 1 << 30])
@pytest.mark.parametrize("shape", ["", f";{PARTIAL.replace('Metadata', 'MetadataList')}"])
async def test_a_long_protobuf_list_is_streamed_however_much_of_it_can_be_kept(
    api: Api, budget: int, shape: str
) -> None:
    api.core.watches.budget.bytes_max = budget
    for number in range(12):
        made = config_map(f"c{number}")
        made["metadata"]["annotations"] = {"k": str(number) * 70_000}
        await api.create(CONFIG_MAPS, made)
    url = f"{CONFIG_MAPS}?limit=11"
    response = await api.core.handler.handle(api.request("GET", url, accept=PROTOBUF + shape))
    assert response.stream is not None
    sink = MemorySink()
    await response.stream(sink)
    found = protobuf.decode(bytes(sink.data))
    assert bytes(sink.data) == protobuf_encoder.encode(found)
    expected = (await api.get(url)).json["items"]
    assert [each["metadata"] for each in found["items"]] == [each["metadata"] for each in expected]
    assert found["metadata"]["remainingItemCount"] == 1


async def test_long_protobuf_lists_begin_one_by_one_and_a_canceled_one_makes_way(api: Api) -> None:
    for number in range(8):
        await api.create(CONFIG_MAPS, config_map(f"c{number}", {"k": "v" * 140_000}))
    request = api.request(
        "GET", f"{CONFIG_MAPS}?resourceVersion={await api.reached()}", accept=PROTOBUF
    )
    async with asyncio.TaskGroup() as tasks:
        canceled, first, *others = (
            tasks.create_task(api.core.handler.handle(request)) for _ in range(20)
        )
        await asyncio.sleep(0)
        canceled.cancel()
        await first
        assert not all(each.done() for each in others)
    assert {each.result().status for each in others} == {200}


async def test_an_empty_list_in_yaml(api: Api) -> None:
    reply = await api.get(f"{CONFIG_MAPS}?labelSelector=none", accept=YAML)
    assert reply.body.startswith(b"apiVersion: v1\nkind: ConfigMapList\n")
    assert reply.body.endswith(b"\nitems: []\n")


async def test_metadata_alone_comes_in_protobuf_too(api: Api) -> None:
    created = await api.create(CONFIG_MAPS, config_map("a"))
    one = protobuf.decode((await api.get(f"{CONFIG_MAPS}/a", accept=f"{PROTOBUF};{PARTIAL}")).body)
    assert one["kind"] == "PartialObjectMetadata"
    assert one["metadata"] == created["metadata"]
    listed = protobuf.decode((await api.get(CONFIG_MAPS, accept=f"{PROTOBUF};{PARTIAL}")).body)
    assert listed["kind"] == "PartialObjectMetadataList"
    assert listed["items"] == [{"metadata": created["metadata"]}]


async def test_the_versions_of_the_core_group_in_protobuf(api: Api) -> None:
    reply = await api.get("/api", accept=PROTOBUF)
    assert (reply.content_type, protobuf.decode(reply.body)["versions"]) == (PROTOBUF, ["v1"])


@pytest.mark.parametrize(
    ("method", "path", "accept", "media_type", "kind"),
    [
        ("GET", "/a", f"{PROTOBUF};{PARTIAL},{JSON}", PROTOBUF, "PartialObjectMetadata"),
        ("GET", "", f"{PROTOBUF};{PARTIAL},{JSON}", PROTOBUF, "PartialObjectMetadataList"),
        ("GET", "/a", f"{PROTOBUF},{JSON};{TABLE}", JSON, "Table"),
        ("GET", "/a", f"{PROTOBUF},{JSON}", JSON, "Crontab"),
        ("GET", "/a", PROTOBUF, PROTOBUF, "Status"),
        ("DELETE", "", f"{PROTOBUF};{PARTIAL},{JSON}", JSON, "CrontabList"),
    ],
)
async def test_of_custom_objects_only_the_metadata_comes_in_protobuf(
    api: Api, method: str, path: str, accept: str, media_type: str, kind: str
) -> None:
    await define(api)
    await api.create(CRONTABS, crontab())
    reply = await api.ask(method, CRONTABS + path, accept=accept)
    assert reply.content_type == media_type
    assert (reply.json if media_type == JSON else protobuf.decode(reply.body))["kind"] == kind


@pytest.mark.ci
async def test_a_watch_in_protobuf(api: Api) -> None:
    url = f"{CONFIG_MAPS}?watch=true&timeoutSeconds=1&resourceVersion={await api.reached()}"
    await api.create(CONFIG_MAPS, config_map("a", {"k": "1"}))
    reply = await api.get(url, accept=PROTOBUF)
    assert reply.content_type == f"{PROTOBUF};stream=watch"
    assert events(reply.body) == [("ADDED", (await api.get(f"{CONFIG_MAPS}/a")).json)]


@pytest.mark.parametrize(
    ("path", "accept"),
    [
        (f"{CONFIG_MAPS}?watch=true", YAML),
        (CONFIG_MAPS, f"{PROTOBUF};{TABLE}"),
        (CONFIG_MAPS, "text/html"),
    ],
)
async def test_what_cannot_be_written_is_refused(api: Api, path: str, accept: str) -> None:
    reply = await api.get(path, accept=accept)
    assert reply.status == 406


async def test_a_review_is_no_table(api: Api) -> None:
    path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    review = {"spec": {"nonResourceAttributes": {"path": "/", "verb": "get"}}}
    assert (await api.post(path, review)).status == 201
    assert (await api.post(path, review, accept=f"application/json;{TABLE}")).status == 406


async def test_items_of_a_list_do_not_repeat_what_they_are(api: Api) -> None:
    await api.create(CONFIG_MAPS, config_map("a"))
    (item,) = (await api.get(f"{CONFIG_MAPS}?fieldSelector=metadata.name%3Da")).json["items"]
    assert set(item) == {"metadata"}


async def test_json_ends_with_a_newline_or_is_indented_for_people(api: Api) -> None:
    for path in (CONFIG_MAPS, f"{PODS}/none", "/apis", "/api/v1"):
        body = (await api.get(path)).body
        assert body.endswith(b"}\n")
        indented = orjson.dumps(orjson.loads(body), option=orjson.OPT_INDENT_2)
        assert (await api.get(path, user_agent="curl/8.0")).body == indented
        assert (await api.get(f"{path}?pretty=true")).body == indented
        assert (await api.get(f"{path}?pretty=false", user_agent="curl/8.0")).body == body


async def test_what_is_long_is_compressed_for_those_who_take_it(api: Api) -> None:
    for name in "abc":
        await api.create(CONFIG_MAPS, config_map(name, {"text": name * 200_000}))
    for path in (f"{CONFIG_MAPS}/a", CONFIG_MAPS, f"{CONFIG_MAPS}?limit=1"):
        plain = await api.get(path)
        assert "Content-Encoding" not in plain.headers
        reply = await api.get(path, accept_encoding="deflate, gzip;q=0.9")
        assert reply.headers["Content-Encoding"] == "gzip"
        assert gzip.decompress(reply.body) == plain.body
    await api.create(PODS.replace("pods", "configmaps"), config_map("small"))
    reply = await api.get(f"{CONFIG_MAPS}/small", accept_encoding="gzip")
    assert reply.json["metadata"]["name"] == "small"


async def test_a_watch_is_never_compressed(api: Api) -> None:
    await api.create(CONFIG_MAPS, config_map("a", {"text": "a" * 200_000}))
    watch = await api.watch(f"{CONFIG_MAPS}?resourceVersion=0", accept_encoding="gzip")
    assert await watch.brief(1) == ["ADDED a"]


async def test_headers_of_every_answer(api: Api) -> None:
    for path in (CONFIG_MAPS, f"{CONFIG_MAPS}/none", "/livez", "/version"):
        first, second = await api.get(path), await api.get(path, audit_id="mine")
        assert first.headers["Cache-Control"] == "no-cache, private"
        assert first.headers["Audit-Id"] not in ("", "mine")
        assert second.headers["Audit-Id"] == "mine"


async def test_a_scale_as_a_table(api: Api) -> None:
    labels = {"app": "web"}
    template = {
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": "a", "image": "a"}]},
    }
    spec = {"replicas": 3, "selector": {"matchLabels": labels}, "template": template}
    body = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}}
    await api.create(DEPLOYMENTS, {**body, "spec": spec})
    table = (await api.get(f"{DEPLOYMENTS}/web/scale", accept=f"application/json;{TABLE}")).json
    assert [column["name"] for column in table["columnDefinitions"]] == [
        "Name", "Desired", "Available", "Age",
    ]  # fmt: skip
    assert table["rows"][0]["cells"] == ["web", 3, 0, "0s"]


@pytest.mark.parametrize(
    ("body", "detail"),
    [
        ({"data": {"a": 1}}, "json: cannot unmarshal number into Go struct field ConfigMap.data"),
        ({"other": 1}, 'strict decoding error: unknown field "other"'),
    ],
)
async def test_what_no_typed_decoder_takes(api: Api, body: Object, detail: str) -> None:
    """A body is a bad request; a patch that would make such an object is not valid."""
    await api.create(CONFIG_MAPS, config_map("a"))
    path = f"{CONFIG_MAPS}/a?fieldValidation=Strict"
    put = await api.put(path, config_map("a") | body)
    text = f'ConfigMap in version "v1" cannot be handled as a ConfigMap: {detail}'
    assert (put.status, put.json["message"][: len(text)]) == (400, text)
    for patch_type in ("merge-patch", "strategic-merge-patch"):
        patched = await api.patch(path, body, patch_type)
        assert (patched.status, patched.json["reason"]) == (422, "Invalid")
        assert patched.json["message"].startswith(' "" is invalid: patch: Invalid value: ')
        assert detail in patched.json["message"]


async def test_an_invalid_timeout_is_refused_on_any_path(api: Api) -> None:
    assert (await api.get("/version?timeout=soon")).status == 400


async def test_field_sets_are_sorted_for_clients_that_compare_their_bytes(api: Api) -> None:
    created = await api.create(CONFIG_MAPS, config_map("a", {"z": "1", "b": "2"}))
    [entry] = created["metadata"]["managedFields"]
    assert list(entry["fieldsV1"]["f:data"]) == [".", "f:b", "f:z"]
