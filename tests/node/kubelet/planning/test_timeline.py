from podling.node.kubelet.planning.timeline import Timeline
from tests.node.kubelet.builders import exited, running, runtime


def test_events_count_from_when_they_were_seen_and_timestamps_only_order_those_seen_together():
    timeline = Timeline()
    first = exited("b", created_at=100, finished_at=300)
    timeline.observe(runtime(first, running("a", created_at=200)), 5)
    second = exited("a", created_at=200, finished_at=1)  # The clock was set back.
    timeline.observe(runtime(first, second), 9)
    assert 5 == timeline.created(first) < timeline.created(second) < timeline.finished(first) < 5.01
    assert timeline.finished(second) == 9
    timeline.observe(runtime(second), 10)
    assert (timeline.created(first), timeline.finished(first)) == (100, 300)
