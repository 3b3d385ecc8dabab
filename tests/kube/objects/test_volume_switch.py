from podling.kube.objects import volume_retention, volume_switch
from podling.kube.objects.volume_retention import Retention
from tests.releases.record import HERE

STORED = (HERE / "formats/switch-1.json").read_text().strip()


def test_a_record_of_the_first_format_keeps_its_meaning():
    volume = {"metadata": {"annotations": {"podling.io/switch": STORED}}}
    switch = volume_switch.of(volume)
    assert (switch.users, switch.clients, switch.cron_jobs) == ({"db": 1}, {"web": 2}, ["mail"])
    assert volume_switch.patch(switch) == volume


def test_a_successor_has_the_settings_of_its_volume_and_nothing_of_the_former_binding():
    notes = {"mine": "1", "pv.kubernetes.io/bind-completed": "yes", "podling.io/failed-init": "1"}
    claim = {"metadata": {"name": "data", "labels": {"a": "b"}, "annotations": notes}}
    volume = {"metadata": {"name": "new"}, "spec": {"accessModes": [], "capacity": {}}}
    kept = Retention(format=1, claim_annotations={"podling.io/standby": "true"})
    made = volume_switch.successor(claim, volume_retention.recorded(volume, kept))
    assert made["metadata"]["annotations"] == {"mine": "1", "podling.io/standby": "true"}
    assert (made["metadata"]["labels"], made["spec"]["volumeName"]) == ({"a": "b"}, "new")
