"""Programs that acknowledge numbered writes to plain files, and the checks of their copies.

Each check accepts only a state that lies between two system calls of its program.
"""

from tests.podling.operate.volumes.databases import count_in_order

LOG = """
import os, sys
log = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
os.write(log, b" " * (2 << 20))
for line in sys.stdin:
    os.write(log, line.encode().rjust(128))
    os.fsync(log)
    print(flush=True)
"""
UPLOADS = """
import os, sys
for number in map(int, sys.stdin):
    os.makedirs(str(number // 20), exist_ok=True)
    with open("partial", "wb", buffering=0) as file:
        file.write(number.to_bytes(8) * 2500)
        os.fsync(file.fileno())
    os.rename("partial", f"{number // 20}/{number}")
    if (old := number - 50) > 0:
        os.unlink(f"{old // 20}/{old}")
        if old % 20 == 19:
            os.rmdir(str(old // 20))
    print(flush=True)
"""
ORDERED = """
import os, sys
places = {number % 4: f"0/{number % 4}.{number}" for number in range(-3, 1)}
os.mkdir("1")
for number in range(-15, 1):
    os.makedirs(places[number % 4], exist_ok=True)
    with open(f"{places[number % 4]}/{number % 16}", "wb") as file:
        file.write(b"%20d" % number)
for number in map(int, sys.stdin):
    old = places[folder := number % 4]
    with open(f"{old}/{number % 16}", "r+b") as file:
        file.write(b"%20d" % number)
    places[folder] = f"{number // 4 % 2}/{folder}.{number}"
    os.rename(old, places[folder])
    print(flush=True)
"""
"""It writes to 16 files in turn, and then moves the file's directory to a name with that number."""


def count_log(folder):
    return count_in_order((folder / "log").read_bytes().split())


def count_uploads(folder):
    uploads = {int(each.name): each.read_bytes() for each in folder.glob("*/*")}
    last = max(uploads)
    assert sorted(uploads) in [list(range(max(1, last - kept), last + 1)) for kept in (49, 50)]
    for number, content in uploads.items():
        assert content == number.to_bytes(8) * 2500, number
    return last


def count_ordered(folder):
    written = sorted(int(each.read_bytes()) for each in folder.glob("*/*/*"))
    moved = sorted(int(each.suffix[1:]) for each in folder.glob("*/*"))
    assert len(written) == 16 and len(moved) == 4
    assert written == list(range(written[0], written[0] + 16))
    assert moved == list(range(moved[0], moved[0] + 4))
    assert written[-1] - moved[-1] in (0, 1)
    return moved[-1]
