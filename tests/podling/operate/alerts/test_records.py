"""The stored formats keep their meaning."""

import json
from pathlib import Path

import msgspec
import pytest

from podling.operate.alerts import records
from podling.operate.alerts.records import ClusterRecord, MachineRecord, Settings
from tests import releases

STORED = json.loads((Path(releases.__file__).parent / "formats/alerts-1.json").read_text())


@pytest.mark.parametrize(
    ("name", "form"),
    [("settings", Settings), ("shared", ClusterRecord), ("remembered", MachineRecord)],
)
def test_alert_records_of_format_1_are_read_in_full_and_a_newer_format_is_refused(name, form):
    stored = STORED[name]
    read = json.loads(msgspec.json.encode(records.decode(json.dumps(stored), form, "")))
    assert not read.get("ledger", {}).pop("announced", ())  # Earlier releases ignore this field.
    assert read == stored
    with pytest.raises(records.Unreadable, match="newer"):
        records.decode(json.dumps(stored | {"version": 2}), form, "it")
