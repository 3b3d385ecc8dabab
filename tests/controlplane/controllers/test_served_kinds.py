"""The kinds that the collectors follow come from definitions and from discovery."""

import contextlib
from random import Random

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube import kinds
from tests.controlplane.bench import KINDS, on_bench
from tests.twin import objects as a


@on_bench("")
def test_a_kind_is_followed_in_its_best_served_version_for_as_long_as_it_exists(bench):
    def observe(kind, informer, key):
        seen.append((kind.version, key, informer.view(key) is not None))

    async def start():
        context = ControllerContext(bench.client, bench.informers, None, bench.clock, Random(0))
        made = ServedKinds(context, [kinds.EVENT])
        await made.start()
        await made.observe(observe)
        return made

    seen = []
    served = bench.step(start())
    assert served.informer(kinds.EVENT) is None
    bench.create(a.DEFINITION)
    bench.create(a.thing("Widget"))
    [first] = a.DEFINITION["spec"]["versions"]
    more = [
        first | {"name": name, "storage": False, "served": name == "v2"} for name in ("v2", "v3")
    ]
    bench.change("CustomResourceDefinition", versions=[first, *more])
    assert seen == [
        (v, "default/web", there) for v, there in (("v1", True), ("v1", False), ("v2", True))
    ]
    assert served.find("example.com/v1", "widget") == KINDS["Widget"]
    assert served.informer(KINDS["Widget"]) is served.find("example.com/v3", "Widget") is None
    bench.delete("CustomResourceDefinition")
    assert (served.kinds, served.find("example.com/v1", "Widget")) == ([kinds.EVENT], None)
    served.end(observe)
    bench.wait(26)
    assert kinds.POD in served.kinds
    assert kinds.TOKEN_REVIEW not in served.kinds
    bench.run(served.stop())


WIDGET = KINDS["Widget"]


@contextlib.contextmanager
def following(bench, *known, **options):
    served = ServedKinds(bench.context, known, **options)
    bench.step(served.start())
    yield served
    bench.run(served.stop())


def announce(bench, verbs, freshness="Current"):
    """Have discovery list only ConfigMaps, and Widgets with these verbs."""
    for path, kind, allowed in (
        ("api", kinds.CONFIG_MAP, "delete list watch"),
        ("apis", WIDGET, verbs),
    ):
        resource = {"resource": kind.plural, "scope": "Namespaced", "verbs": allowed.split()}
        resource["responseKind"] = {"kind": kind.kind}
        version = {"version": "v1", "resources": [resource], "freshness": kind.group and freshness}
        group = {"metadata": {"name": kind.group}, "versions": [version]}
        bench.link.answers[f"GET /{path}"] = 200, {"items": [group]}


@on_bench("")
def test_discovery_is_repeated_and_brings_the_kinds_that_can_be_collected(bench):
    def observe(kind, _, key):
        seen.append(f"{kind.kind} {key}")

    seen = []
    bench.create(a.config_map("early"), a.thing("Secret"))
    with following(bench, kinds.SECRET, kinds.EVENT, period=5) as served:
        bench.step(served.observe(observe))
        assert seen == ["Secret default/web"]
        with bench.refusing("GET /api", 500):
            bench.wait(4)
        assert (bench.asked, served.stale) == (["GET /api"], [])
        for verbs in ("list watch", "delete watch", "delete list"):
            announce(bench, verbs)
            bench.wait(5)
            assert served.kinds == [kinds.CONFIG_MAP]
        served.end(observe)
        served.end(observe)
        bench.create(a.config_map("late"), a.thing("Secret", "late"))
        own = [each for each in seen if "default/" in each]
        assert own == ["Secret default/web", "Secret default/web", "ConfigMap default/early"]
    bench.wait(5)
    assert not bench.asked


@on_bench("")
def test_a_definition_outlasts_an_older_answer_of_discovery(bench):
    with following(bench, period=9) as served:
        bench.link.answer_delay = 2
        bench.wait(11)
        assert bench.asked == ["GET /api", "GET /apis"]
        bench.create(a.DEFINITION)
        bench.wait(2)
        assert {kinds.POD, WIDGET} < set(served.kinds)


@on_bench("")
def test_a_definition_whose_names_are_refused_or_built_in_serves_nothing(bench):
    def defining(plural, kind, group="example.com"):
        spec = {"names": {"plural": plural, "kind": kind}, "group": group, "scope": "Cluster"}
        made = a.thing(
            "CustomResourceDefinition", f"{plural}.{group}", spec=a.DEFINITION["spec"] | spec
        )
        return a.meta(made, annotations={"api-approved.kubernetes.io": "unapproved"})

    with following(bench, kinds.LEASE) as served:
        bench.create(a.DEFINITION)
        bench.create(defining("rivals", "Widget"), defining("leases", "Other", kinds.LEASE.group))
        bench.create(defining("gadgets", "Gadget"))
        gadget = kinds.Kind("example.com", "v1", "Gadget", "gadgets", False)
        assert served.kinds == [kinds.LEASE, WIDGET, gadget]
        assert served.find("example.com/v1", "gadget") == gadget
        assert (
            served.find("example.com/v2", "gadget")
            is served.find("example.com/v1", "GADGET")
            is None
        )


@on_bench("")
def test_a_server_that_is_down_is_not_waited_for(bench):
    announce(bench, "delete list watch", "Stale")
    with following(bench) as served:
        bench.step(served.refresh())
        assert (served.stale, served.kinds) == (["example.com/v1"], [kinds.CONFIG_MAP, WIDGET])
        bench.step(served.observe(observer := lambda *_: None))
        assert served.is_synced
        served.end(observer)


@on_bench("")
def test_a_listed_kind_is_not_synced_before_the_observers_have_heard_of_its_objects(bench):
    answers = []
    bench.create(a.thing("Secret"))
    with following(bench, kinds.SECRET, kinds.EVENT) as served:
        bench.step(served.observe(observer := lambda *_: answers.append(served.is_synced)))
        assert (answers, served.is_synced) == ([False], True)
        served.end(observer)


@on_bench("")
def test_an_observer_that_ends_during_its_backlog_hears_of_no_further_kind(bench):
    def observe(kind, *_):
        seen.append(kind)
        served.end(observe)

    seen = []
    bench.create(a.thing("Secret"), a.pod())
    with following(bench, kinds.SECRET, kinds.POD) as served:
        for _ in ("the caches are empty", "they are filled"):
            bench.step(served.observe(observe))
    assert seen == [kinds.SECRET] * 2
