"""The controller keeps what quotas say is used."""

import pytest

from podling.kube import kinds
from podling.kube.objects.errors import Forbidden
from tests.controlplane.bench import on_bench
from tests.twin import objects as a


def used(bench):
    return bench.status("ResourceQuota")["used"]


@on_bench("resourcequota")
def test_use_is_counted_when_the_quota_changes_and_when_objects_go(bench):
    bench.create(
        *(a.thing("Secret", name) for name in "ab"),
        a.meta(a.thing("Secret"), namespace="kube-system"),
    )
    bench.create(a.quota({"secrets": "2"}))
    assert bench.asked == ["GET secrets", "PUT resourcequotas/limits/status"]
    assert bench.status("ResourceQuota") == {"hard": {"secrets": "2"}, "used": {"secrets": "2"}}
    assert bench.timers == [(300.1, "REPEATING")]
    with pytest.raises(Forbidden, match="exceeded quota: limits"):
        bench.create(a.thing("Secret", "c"))
    with bench.lagging("ResourceQuota"):
        bench.delete("Secret/a")
        assert used(bench) == {"secrets": "1"}
        assert bench.timers == [(300.1, "REPEATING")]
    bench.create(a.config_map("unlimited"), a.node("a"))
    assert bench.timers == [(299.1, "REPEATING")]
    bench.change("ResourceQuota", hard={"secrets": "3"})
    assert bench.status("ResourceQuota")["hard"] == {"secrets": "3"}
    bench.report("ResourceQuota/limits", used={"secrets": "3"})
    assert used(bench) == {"secrets": "1"}

    bench.create(a.DEFINITION)
    bench.create(a.thing("Widget"))
    widgets = "count/widgets.example.com"
    bench.change("ResourceQuota", hard={"secrets": None, widgets: "5"})
    assert used(bench) == {widgets: "1"}
    bench.delete("Widget")
    assert used(bench) == {widgets: "0"}
    bench.patch("ResourceQuota", spec=None)
    assert not bench.status("ResourceQuota")


@on_bench("resourcequota")
def test_new_limits_take_effect_without_a_pause(bench):
    bench.step(bench.client.create(kinds.RESOURCE_QUOTA, a.quota({"pods": "1"}), "default"), 0.05)
    assert bench.writes
    assert bench.timers == [(0.1, "BRIEF")]
    raised = bench.get("ResourceQuota") | {"spec": {"hard": {"pods": "2"}}}
    bench.step(bench.client.update(kinds.RESOURCE_QUOTA, raised), 0.05)
    assert bench.writes


@on_bench("resourcequota")
def test_which_updates_cause_a_recount(bench):
    def recounts(target, **patch):
        bench.patch(target, **patch)
        [(until_resync, _)] = bench.timers
        return until_resync > 300

    limits = a.quota({"pods": "9", "services.nodeports": "9", "secrets": "9"})
    bench.create(a.service(type="NodePort"), a.pod(nodeName="node-a"), a.thing("Secret"), limits)
    labeled = {"labels": {"more": "x"}}
    assert recounts("Secret", metadata=labeled)
    assert not recounts("Pod", metadata=labeled)
    assert not recounts("Service/web", metadata=labeled)
    assert recounts("Service/web", spec={"type": "ClusterIP"})
    assert used(bench) == {"pods": "1", "services.nodeports": "0", "secrets": "1"}
    for field in ("initContainerStatuses", "containerStatuses"):
        assert not recounts("Pod/p/status", status={field: [{"name": "main"}]})
        resized = {"name": "main", "resources": {"requests": {"cpu": "1"}}}
        assert recounts("Pod/p/status", status={field: [resized]})
    bench.delete("Pod", grace=30)
    assert bench.timers == [(300.1, "REPEATING")]
