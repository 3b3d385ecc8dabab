from podling.controlplane.scheduler.domain_counts import MAX_QUERIES, DomainCounts, PodQuery
from tests.controlplane.scheduler.objects import a_node, a_pod


class Labeled(PodQuery):
    def matches(self, pod):
        return bool(pod.labels)


POD = a_pod(labels={"a": "b"})
NODES = [a_node(str(n), [POD], labels={"zone": zone}) for n, zone in enumerate(("", "", "b"))]


def test_counts_follow_the_matching_pods_on_nodes_with_a_domain():
    counts = DomainCounts()
    assert counts.count(Labeled("zone"), [*NODES, a_node(running=[POD])]) == {"": 2, "b": 1}
    counts.update(POD, NODES[0].facts, 1)
    counts.update(POD, NODES[2].facts, -1)
    counts.update(POD, a_node().facts, 1)
    counts.update(a_pod(), NODES[2].facts, 1)
    assert counts.count(Labeled("zone"), []) == {"": 3, "b": 0}


def test_a_query_is_answered_without_the_nodes_until_it_is_the_least_recently_used():
    counts = DomainCounts()
    counts.count(Labeled("zone"), NODES)
    for turn, others in enumerate((MAX_QUERIES - 1, MAX_QUERIES - 1, MAX_QUERIES)):
        for number in range(others):
            counts.count(Labeled(f"{turn}-{number}"), [])
        assert bool(counts.count(Labeled("zone"), [])) == (others < MAX_QUERIES)
