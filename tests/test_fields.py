"""The check for fields without a row."""

from pathlib import Path

from tests.fields import fields_read, missing_rows


def test_a_field_that_the_source_names_needs_a_row_for_each_state(tmp_path: Path) -> None:
    # Nothing leads to `partition`, and a `start` of zero is never stored.
    (tmp_path / "reader.py").write_text('spec["replicas"], spec["ordinals"]["start"], "partition"')
    read = fields_read("apps.v1.StatefulSetSpec", sources=[str(tmp_path)])
    rows = [{"replicas": 1}, {"ordinals": {}}]
    assert missing_rows(read, rows) == [
        "StatefulSetOrdinals.start set",
        "StatefulSetSpec.ordinals set",
        "StatefulSetSpec.replicas zero",
    ]
    rows.append({"ordinals": {"start": 2}})
    excused = ["StatefulSetSpec.replicas zero", "StatefulSetSpec.ordinals"]
    assert missing_rows(read, rows, excused) == ["StatefulSetSpec.ordinals needs no excuse"]
