"""Scenarios of user actions on a simulated cluster. Together they make every controller write.

A scenario waits for each step to complete, so the set of created objects does not depend on timing.
"""

from collections.abc import Mapping

from podling.tools.simulate.cluster.scenarios import (
    apps,
    attachments,
    batch,
    clocks,
    housekeeping,
    nodes,
    projects,
    storage,
)
from podling.tools.simulate.cluster.world import Scenario

SCENARIOS: Mapping[str, Scenario] = {
    "deployments": apps.deployments,
    "daemon-sets": apps.daemon_sets,
    "autoscaling": apps.autoscaling,
    "projects": projects.projects,
    "stateful-sets": storage.stateful_sets,
    "volumes": storage.volumes,
    "attachments": attachments.attachments,
    "jobs": batch.jobs,
    "cron-jobs": batch.cron_jobs,
    "clock-jumps": clocks.clock_jumps,
    "node-failure": nodes.node_failure,
    "node-autoscaling": nodes.node_autoscaling,
    "preemption": nodes.preemption,
    "devices": nodes.devices,
    "garbage": housekeeping.garbage,
    "namespaces": housekeeping.namespaces,
    "identity": housekeeping.identity,
}
