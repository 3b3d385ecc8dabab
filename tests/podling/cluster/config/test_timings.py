"""No profile's timeouts contradict each other, and `upstream` keeps its name's promise."""

import pytest

from podling.cluster.config.timings import PROFILES


@pytest.mark.parametrize("timings", PROFILES.values(), ids=PROFILES)
def test_one_late_heartbeat_costs_no_leader_and_no_node(timings):
    assert 5 * timings.heartbeat_interval <= timings.election_timeout
    assert 2 * timings.retry_period < timings.renew_deadline < timings.lease_duration
    assert 3 * timings.node_lease_renew_interval < timings.node_monitor_grace_period


def test_a_machine_gets_longer_to_come_back_than_a_process_and_less_than_upstream():
    local, machines, upstream = (PROFILES[name] for name in ("local", "machines", "upstream"))
    for name in ("node_lease_renew_interval", "node_monitor_grace_period", "default_toleration"):
        assert getattr(local, name) < getattr(machines, name) < getattr(upstream, name), name


def test_upstream_has_the_defaults_of_kubernetes_and_etcd():
    upstream = PROFILES["upstream"]
    assert (upstream.heartbeat_interval, upstream.election_timeout) == (0.1, 1)
    assert (upstream.lease_duration, upstream.renew_deadline, upstream.retry_period) == (15, 10, 2)
    assert (upstream.node_lease_renew_interval, upstream.node_monitor_grace_period) == (10, 50)
    assert (upstream.default_toleration, upstream.restart_backoff) == (300, 10)
    assert (upstream.autoscaler_sync_period, upstream.scale_down_unneeded_time) == (15, 600)
    assert (upstream.job_sync_batch_period, upstream.pod_gc_period) == (1, 20)
    assert (upstream.namespace_deletion_delay, upstream.volume_delay) == (5, 60)
    assert not upstream.report_unsettled
