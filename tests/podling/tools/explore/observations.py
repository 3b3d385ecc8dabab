"""Made-up runs, and what a baseline learns from them."""

from podling.kube.objects.comparison import dotted
from podling.tools.explore.comparing.baseline import Baseline, Observation
from podling.tools.explore.observing import fields
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import Snapshot


def site(name="shop", **content):
    metadata = {"name": name, "namespace": "default"} | content.pop("metadata", {})
    return {"apiVersion": "example.com/v1", "kind": "Site", "metadata": metadata, **content}


def created(*objects, aliases=None):
    now = {Key.of(each): fields.of(each) for each in objects}
    return Snapshot(now, dict.fromkeys(now), aliases or {})


def learned(*snapshots):
    return Baseline([[Observation(each, [], set(), 0)] for each in snapshots])


def found(baseline, snapshot):
    differences = baseline.differences(0, baseline.names.state(snapshot))
    return [f"{key.name} {dotted(path) or change}" for (key, path), change, *_ in differences]
