"""Profiles of a cluster's timeouts and intervals.

`local` has short ones for a cluster on one machine, and `machines` suits a few machines on one
network. `upstream` has the defaults of kube-controller-manager, kube-scheduler, kubelet and etcd.
"""

from dataclasses import dataclass, replace


@dataclass(frozen=True, slots=True)
class Timings:
    """One profile of timeouts and intervals. All are in seconds, and named after upstream's
    flags.
    """

    heartbeat_interval: float
    """The interval of Raft heartbeats (etcd's --heartbeat-interval)."""
    election_timeout: float
    """etcd's --election-timeout. The actual timeout is drawn from 1 to 1.5 times this."""
    lease_duration: float
    """--leader-elect-lease-duration: how long others wait for a silent leader that still lives."""
    renew_deadline: float
    """--leader-elect-renew-deadline: when a leader that cannot renew steps down."""
    retry_period: float
    """The interval between attempts to acquire or renew leadership
    (--leader-elect-retry-period).
    """
    node_lease_renew_interval: float
    """How often a kubelet renews its node's Lease."""
    node_monitor_grace_period: float
    """--node-monitor-grace-period: how long a node may be silent before it counts as
    unreachable.
    """
    default_toleration: float
    """How long pods tolerate a node that is not Ready or unreachable, by default."""
    scale_down_unneeded_time: float
    """How long a node that the autoscaler added may be idle before it is removed."""
    autoscaler_sync_period: float
    """How often HorizontalPodAutoscalers are evaluated
    (--horizontal-pod-autoscaler-sync-period).
    """
    node_request_timeout: float
    """How long a node waits for an API server's answer to one request."""
    restart_backoff: float
    """First delay before a crashed container is started again; doubles up to five minutes."""
    settle_time: float
    """How long a container must have run before it can be ready. Upstream has a similar delay,
    because its kubelet polls the runtime once a second.
    """
    report_unsettled: bool
    """Whether a pod is reported as Running before `settle_time` is over; upstream it is not."""
    job_sync_batch_period: float = 0.0
    """How long the Job controller gathers the changes of pods before it reacts."""
    pod_gc_period: float = 0.0
    """How long a deleted pod that has a finalizer but no node may stay Pending."""
    namespace_deletion_delay: float = 0.0
    """How long a deleted namespace keeps its contents."""
    volume_delay: float = 0.0
    """How long a changed ConfigMap or Secret takes to reach a volume (--sync-frequency)."""


PROFILES = {
    "local": Timings(
        # A message costs more processor time at rest than anything else does, and on one machine
        # none is lost on its way.
        heartbeat_interval=0.2,
        election_timeout=1.0,
        # As upstream: a busy machine may take seconds to renew a lease, and a leader whose process
        # has ended is replaced without waiting for it.
        lease_duration=15.0,
        renew_deadline=10.0,
        retry_period=2.0,
        node_lease_renew_interval=1.0,
        node_monitor_grace_period=4.0,
        default_toleration=5.0,
        scale_down_unneeded_time=20.0,
        autoscaler_sync_period=5.0,
        node_request_timeout=5.0,
        restart_backoff=1.0,
        settle_time=0.5,
        report_unsettled=True,
    ),
    "upstream": Timings(
        heartbeat_interval=0.1,
        election_timeout=1.0,
        lease_duration=15.0,
        renew_deadline=10.0,
        retry_period=2.0,
        node_lease_renew_interval=10.0,
        node_monitor_grace_period=50.0,
        default_toleration=300.0,
        scale_down_unneeded_time=600.0,
        autoscaler_sync_period=15.0,
        node_request_timeout=30.0,
        restart_backoff=10.0,
        settle_time=1.0,
        report_unsettled=False,
        job_sync_batch_period=1.0,
        pod_gc_period=20.0,
        namespace_deletion_delay=5.0,
        volume_delay=60.0,
    ),
}
PROFILES["machines"] = replace(
    PROFILES["local"],
    # A machine that restarts its processes for an upgrade stays Ready, and keeps its pods.
    node_lease_renew_interval=3.0,
    node_monitor_grace_period=15.0,
    default_toleration=30.0,
    autoscaler_sync_period=15.0,
)
