"""The kinds that the collectors follow come from definitions and from discovery."""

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
