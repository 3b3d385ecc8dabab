from collections.abc import Iterable
from functools import partial

import orjson
import pytest

from podling.kube.control.object_cache import ObjectCache
from podling.kube.objects.meta import Object
from tests import manifests

pod = partial(manifests.pod, namespace="default", labels={}, nodeName="")


def put(cache: ObjectCache, obj: Object) -> str:
    return cache.put(obj, orjson.dumps(obj))


def by_node(obj: Object) -> Iterable[str]:
    return [obj["spec"]["nodeName"]] if obj["spec"]["nodeName"] else []


def test_an_object_is_decoded_anew_for_each_reader() -> None:
    cache = ObjectCache()
    assert put(cache, pod("a", resourceVersion="1", labels={"app": "web"})) == "default/a"
    first = cache.get("default/a")
    assert first is not None
    first["spec"]["nodeName"] = "changed"
    assert cache.get("default/a") == pod("a", resourceVersion="1", labels={"app": "web"})
    assert cache.labels("default/a") == {"app": "web"}
    assert cache.get("default/b") is None


def test_an_index_follows_its_objects() -> None:
    cache = ObjectCache()
    put(cache, pod("a", resourceVersion="1", nodeName="n1"))
    cache.add_index("node", by_node)
    put(cache, pod("b", resourceVersion="2", nodeName="n1"))
    assert cache.by_index("node", "n1") == ["default/a", "default/b"]
    put(cache, pod("a", resourceVersion="3", nodeName="n2"))
    cache.remove(pod("b", resourceVersion="4", nodeName="n1"))
    assert cache.by_index("node", "n1") == []
    assert cache.by_index("node", "n2") == ["default/a"]


def test_an_index_is_added_once_under_its_name() -> None:
    cache = ObjectCache()
    cache.add_index("node", by_node)
    cache.add_index("node", by_node)
    with pytest.raises(ValueError, match="another index called 'node'"):
        cache.add_index("node", lambda obj: [])
    with pytest.raises(KeyError):
        cache.by_index("other", "x")


def test_an_object_that_an_index_chokes_on_is_kept_without_it(
    caplog: pytest.LogCaptureFixture,
) -> None:
    cache = ObjectCache()
    cache.add_index("node", by_node)
    put(cache, {"metadata": {"name": "a", "namespace": "default"}})
    assert cache.keys() == ["default/a"]
    assert "index node failed on default/a" in caplog.text


def test_replacing_all_tells_what_came_went_and_changed() -> None:
    cache = ObjectCache()
    cache.add_index("node", by_node)
    for obj in (
        pod("same", resourceVersion="1", nodeName="n1"),
        pod("changed", resourceVersion="2", nodeName="n1"),
        pod("gone", resourceVersion="3", nodeName="n1"),
    ):
        put(cache, obj)
    objects = [
        pod("same", resourceVersion="1", nodeName="n1"),
        pod("changed", resourceVersion="5", nodeName="n2"),
        pod("new", resourceVersion="4", nodeName="n1"),
    ]
    entries = {f"default/{obj['metadata']['name']}": cache.entry(obj) for obj in objects}
    assert cache.replace(entries) == ["default/changed", "default/gone", "default/new"]
    assert cache.by_index("node", "n1") == ["default/new", "default/same"]
    assert cache.by_index("node", "n2") == ["default/changed"]
    assert len(cache) == 3


def test_an_index_added_between_reading_and_replacing_has_everything() -> None:
    cache = ObjectCache()
    entries = {"default/a": cache.entry(pod("a", resourceVersion="1", nodeName="n1"))}
    cache.add_index("node", by_node)
    cache.replace(entries)
    assert cache.by_index("node", "n1") == ["default/a"]


def test_views_are_shared_and_follow_every_kind_of_change() -> None:
    cache, key = ObjectCache(), "default/a"
    managed = pod("a", resourceVersion="1")
    managed["metadata"]["managedFields"] = [{"manager": "test"}]
    put(cache, managed)
    assert cache.views([key])[0] is cache.view(key)
    assert (cache.view(key), cache.get(key)) == (pod("a", resourceVersion="1"), managed)
    put(cache, pod("a", resourceVersion="2"))
    assert (cache.previous(key), cache.view(key)) == (
        pod("a", resourceVersion="1"),
        pod("a", resourceVersion="2"),
    )
    cache.replace({key: cache.entry(pod("a", resourceVersion="3"))})
    assert (cache.previous(key), cache.views([key])) == (
        pod("a", resourceVersion="2"),
        [pod("a", resourceVersion="3")],
    )
    cache.remove(pod("a", resourceVersion="4"))
    assert (cache.previous(key), cache.view(key)) == (pod("a", resourceVersion="3"), None)
