from podling.controlplane.scheduler.plugins.image_locality import ImageLocality
from tests.controlplane.scheduler.objects import a_node, a_pod, points

GIB = 1024**3


def test_nodes_that_have_the_image_are_preferred_the_more_the_larger_it_is() -> None:
    nodes = (
        a_node("n1", images={"db:latest": GIB, "web:1": GIB // 4}),
        a_node("n2", images={"db:latest": GIB, "web:1": GIB // 4}),
        a_node("n3"),
    )
    large, small = (points(ImageLocality(), a_pod(image=name), *nodes) for name in ("db", "web:1"))
    assert large is not None
    assert small is not None
    assert large[0] == large[1] > small[0] > 0
    assert large[2] == small[2] == 0
    assert points(ImageLocality(), a_pod(image="web:2"), *nodes) is None


def test_the_score_grows_from_23_mib_to_1000_mib_for_each_container() -> None:
    nodes = a_node("n1", images={"db:1": 1000 << 20}), a_node("n2", images={"web:1": 9 * GIB})
    pod = a_pod(containers=[{"image": name} for name in ("db:1", "web:1", "other:1")])
    # An image counts by the share of the nodes that have it.
    assert points(ImageLocality(), pod, *nodes) == [100 * (500 - 23) / (3000 - 23), 100]
