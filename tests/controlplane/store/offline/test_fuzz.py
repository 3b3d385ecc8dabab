"""`inspect` reads any bytes to their end, and what it cannot read it reports."""

import random
from pathlib import Path

from hypothesis import HealthCheck, assume, given, settings
from hypothesis import strategies as st

from podling.controlplane.replica.members.membership import configuration_of
from podling.controlplane.store.machine import commands
from podling.controlplane.store.offline import inspection_text
from podling.controlplane.store.offline.entry_text import describe_entry
from podling.controlplane.store.offline.inspection import inspect
from podling.controlplane.wal import records
from podling.controlplane.wal.records import RecordKind
from podling.tools.simulate.store.disk import MemoryDisk
from tests.controlplane.store.offline.directories import (
    MEMBERS,
    WrittenMember,
    command_entry,
    configuration,
    put,
)
from tests.properties import examples

PATH = Path("/m1")
quick = settings(
    max_examples=examples(50), suppress_health_check=[HealthCheck.too_slow], deadline=None
)


def written() -> dict[Path, bytes]:
    disk = MemoryDisk(random.Random(0))
    member = WrittenMember(PATH, disk, segment_bytes=300)
    for index in range(1, 7):
        member.write([command_entry(index, put(b"key-%d" % index))], index)
    member.save(6)
    member.write([configuration(7, configuration_of(MEMBERS))], 7)
    member.stop()
    directories = (PATH, PATH / "wal", PATH / "snapshots")
    paths = (path / name for path in directories for name in disk.list_files(path))
    return {path: disk.read(path) for path in paths if path not in directories}


FILES = written()
CHECKSUMMED = sorted(path for path in FILES if path.suffix in (".wal", ".snap"))


def inspected(changed: dict[Path, bytes]) -> str:
    disk = MemoryDisk(random.Random(0))
    for path, data in (FILES | changed).items():
        disk.make_directory(path.parent)
        disk.open(path).write(0, data, sync=True)
    found = inspect(disk, PATH)
    inspection_text.as_json(found, (0, 100))
    return "\n".join(inspection_text.lines(found, (0, 100)))


def test_what_is_whole_is_reported_without_a_problem() -> None:
    assert inspected({}).endswith("problems: none")


def assert_reported(path: Path, data: bytes) -> None:
    """Assert that the report names a file with this content among its problems."""
    problems = inspected({path: data}).rpartition("problems: ")[2]
    assert f"{path}" in problems, problems


@quick
@given(st.sampled_from([PATH / "member.json", *CHECKSUMMED]), st.binary(max_size=200))
def test_a_file_of_any_bytes_is_reported(path: Path, data: bytes) -> None:
    assert_reported(path, data)


@quick
@given(st.sampled_from(CHECKSUMMED), st.data())
def test_a_file_with_one_changed_byte_is_reported(path: Path, data: st.DataObject) -> None:
    changed = bytearray(FILES[path])
    changed[data.draw(st.integers(0, len(changed) - 1))] ^= data.draw(st.integers(1, 255))
    assert_reported(path, bytes(changed))


@quick
@given(st.sampled_from(CHECKSUMMED), st.data())
def test_a_file_with_replaced_bytes_is_reported(path: Path, data: st.DataObject) -> None:
    whole = FILES[path]
    at = data.draw(st.integers(0, len(whole)))
    put_in = data.draw(st.binary(max_size=20))
    changed = whole[:at] + put_in + whole[at + data.draw(st.integers(0, 30)) :]
    assume(changed.rstrip(b"\0") != whole.rstrip(b"\0"))  # A log ends with unused zeros.
    assert_reported(path, changed)


@quick
@given(st.lists(st.tuples(st.sampled_from(RecordKind), st.binary(max_size=60)), max_size=5))
def test_whole_records_without_sense_are_reported(several: list[tuple[RecordKind, bytes]]) -> None:
    data, checksum = b"", 0
    for kind, payload in several:
        record, checksum = records.encode(kind, payload, checksum)
        data += record
    for path in CHECKSUMMED:
        assert_reported(path, data)


@quick
@given(st.binary(max_size=60))
def test_an_entry_of_any_bytes_is_described_in_one_line(data: bytes) -> None:
    for command in (data, bytes([commands.VERSION]) + data):
        assert "\n" not in describe_entry(command_entry(1, command))
