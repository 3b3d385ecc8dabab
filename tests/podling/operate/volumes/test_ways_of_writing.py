"""A change reaches the copy whichever system call has made it, while its file stays open."""

import mmap
import os
import sys
import tempfile

import pytest

from podling.operate.volumes.capture import open_files
from tests.podling.operate.volumes.families import running
from tests.podling.operate.volumes.replication.pair import Pair, aged, described

pytestmark = pytest.mark.ci

PROGRAM = """
import ctypes, mmap, os, struct, sys
from ctypes import c_long

libc = ctypes.CDLL(None, use_errno=True)
AIO_CALLS = (206, 209, 208, 207) if os.uname().machine == "x86_64" else (0, 2, 4, 1)
page = mmap.mmap(-1, 4096)
page[:] = b"n" * 4096
address = ctypes.addressof(ctypes.c_char.from_buffer(page))

def call(number, *arguments):
    wide = [c_long(each) if isinstance(each, int) else each for each in arguments]
    if (result := libc.syscall(c_long(number), *wide)) < 0:
        raise OSError(ctypes.get_errno(), "the system call has failed")
    return result

def aio_context():
    call(AIO_CALLS[0], 1, ctypes.byref(context := c_long()))
    return context

def aio_write(context):
    request = struct.pack("QIIHhIQQqQII", 0, 0, 0, 1, 0, file, address, 4096, 8192, 0, 0, 0)
    call(AIO_CALLS[1], context, 1, ctypes.byref(ctypes.c_char_p(request)))
    call(AIO_CALLS[2], context, 1, 1, ctypes.create_string_buffer(32), 0)

def uring():
    ring = call(425, 1, parameters := ctypes.create_string_buffer(120))
    _, tail, _, _, _, _, array = struct.unpack_from("7I", parameters, 40)
    return ring, tail, mmap.mmap(ring, array + 4), mmap.mmap(ring, 64, offset=0x10000000)

def uring_write(ring, tail, queue, entries):
    struct.pack_into("BBHiQQI", entries, 0, 23, 0, 0, file, 8192, address, 4096)
    struct.pack_into("I", queue, tail, 1)
    call(426, ring, 1, 1, 1, 0, 0)

def protect(memory, access):
    libc.mprotect(ctypes.byref(ctypes.c_char.from_buffer(memory)), c_long(len(memory)), access)

def unnamed():
    new = os.open(".", os.O_TMPFILE | os.O_RDWR)
    os.write(new, b"old")
    return new

def link(new):
    os.link(f"/proc/self/fd/{new}", "new", dst_dir_fd=os.open(".", 0), follow_symlinks=True)

file, source = os.open("file", os.O_RDWR), os.open("source", os.O_RDONLY)
print(flush=True)
for line in sys.stdin:
    try:
        exec(line)
        print(flush=True)
    except OSError as error:
        print(error, flush=True)
"""
DIRECT = "file = os.open('file', os.O_RDWR | os.O_DIRECT)"
MAP = "memory = mmap.mmap(file, 0)"
WAYS = {
    "punched hole": ("", "libc.fallocate(file, 3, c_long(4096), c_long(1 << 20))"),
    "copy_file_range": ("", "libc.copy_file_range(source, None, file, None, c_long(4096), 0)"),
    "sendfile": ("", "os.sendfile(file, source, 0, 4096)"),
    "splice": ("r, w = os.pipe(); os.write(w, b'new')", "os.splice(r, file, 3)"),
    "linking an unnamed file": ("new = unnamed()", "link(new)"),
    "writing to a linked unnamed file": ("link(new := unnamed())", "os.pwrite(new, b'new', 0)"),
    "brief mapping": ("", f"{MAP}; memory[0] = 1; memory.close()"),
    "brief mapping of a closed file": (
        "",
        f"{MAP}; os.close(file); memory[0] = 1; memory.close()",
    ),
    "lasting mapping": (f"{MAP}; memory[0] += 1", "memory[0] += 1"),
    "mapping that ends": (f"{MAP}; memory[0] += 1", "memory[0] += 1; memory.close()"),
    "mapping that is briefly writable": (
        f"{MAP}; memory[0] += 1; protect(memory, 1)",
        "protect(memory, 3); memory[0] += 1; protect(memory, 1)",
    ),
    "AIO": ("context = aio_context()", "aio_write(context)"),
    "direct AIO": (f"{DIRECT}; context = aio_context()", "aio_write(context)"),
    "brief AIO": (DIRECT, "aio_write(context := aio_context()); call(AIO_CALLS[3], context)"),
    "io_uring": ("ring = uring()", "uring_write(*ring)"),
    "direct io_uring": (f"{DIRECT}; ring = uring()", "uring_write(*ring)"),
}
"""What the program does before a copy, and its change after that."""


def _cases():
    for name, steps in WAYS.items():
        # Many containers forbid io_uring, and CI may skip nothing.
        yield pytest.param(*steps, id=name, marks=[pytest.mark.release] * ("io_uring" in name))


@pytest.mark.parametrize(("preparation", "change"), list(_cases()))
def test_a_change_reaches_the_copy(preparation, change, tmp_path):
    with Pair(tmp_path / "a", tmp_path / "b", patience=0.0) as pair:
        (pair.volume / "file").write_bytes(b"o" * (2 << 20))
        (pair.volume / "source").write_bytes(b"s" * 4096)
        with running(sys.executable, "-c", PROGRAM, cwd=pair.volume, text=True) as program:

            def run(line):
                print(line, file=program.stdin, flush=True)
                return program.stdout.readline()

            pair.family.pids = (program.pid,)
            if (refusal := run(preparation)).strip():
                pytest.skip(f"this kernel or file system refuses that: {refusal}")
            aged(pair.volume)
            pair.copy()
            before = [each.read_bytes() for each in sorted(pair.volume.iterdir())]
            assert run(change) == "\n"
            pair.copy()
            assert [each.read_bytes() for each in sorted(pair.volume.iterdir())] != before
            assert described(pair.arrive()) == described(pair.volume)


def test_a_mapping_of_a_volume_below_dev_shm_is_found():
    with (
        tempfile.TemporaryDirectory(dir="/dev/shm") as volume,
        tempfile.NamedTemporaryFile(dir=volume) as file,
    ):
        file.truncate(4096)
        with mmap.mmap(file.fileno(), 0):
            assert os.stat(file.name).st_ino in open_files.find([os.getpid()]).mapped
