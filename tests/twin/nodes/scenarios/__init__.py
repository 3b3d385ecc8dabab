"""Each public function in these modules is a scenario, which takes a `Trial`.

None says what is right: the real node does. A scenario that sleeps depends on the machine's speed.
Those whose names begin with `slow` are started first.
"""

import inspect

from tests.twin.nodes.scenarios import (
    commands,
    environment,
    hooks,
    lifecycle,
    network,
    probes,
    projections,
    resources,
    security,
    streams,
    volumes,
)

MODULES = (
    *(probes, hooks, lifecycle, network, resources, projections),
    *(volumes, streams, environment, commands, security),
)
SCENARIOS = {
    name.replace("_", "-"): function
    for module in MODULES
    for name, function in inspect.getmembers(module, inspect.isfunction)
    if function.__module__ == module.__name__ and not name.startswith("_")
}
