"""Makes a Python on Linux lack what it lacks on macOS. Importing this module does that.

What would crash or do harm on a Mac raises `Unsafe`, which no handler of Podling expects.
"""

import errno
import fcntl
import os
import resource
import select
import selectors
import signal
import socket
import sys

MISSING = {
    os: "O_PATH O_TMPFILE RWF_DSYNC pipe2 splice fdatasync posix_fallocate posix_fadvise waitid "
    "sched_getscheduler sched_getaffinity pidfd_open memfd_create eventfd getxattr listxattr",
    socket: "SO_PEERCRED TCP_INFO TCP_KEEPIDLE TCP_USER_TIMEOUT AF_NETLINK SOCK_CLOEXEC "
    "SOCK_NONBLOCK MSG_CMSG_CLOEXEC",
    select: "epoll POLLRDHUP EPOLLIN EPOLLOUT EPOLLERR EPOLLET",
    signal: "sigtimedwait sigwaitinfo pidfd_send_signal",
    fcntl: "F_SETPIPE_SZ",
}
SYMBOLS = {"prctl", "unshare", "setns", "mount", "umount2", "syncfs", "inotify_init1", "syscall"}
F_FULLFSYNC = 51
FIRST_PID = os.getpid()


class Unsafe(BaseException):
    pass


def fail(number):
    raise OSError(number, os.strerror(number))


def check_path(path, *_):
    text = os.fsdecode(path) if isinstance(path, str | bytes | os.PathLike) else ""
    if text.startswith(("/proc/", "/sys/", "/dev/fd/")) or text == "/proc":
        fail(errno.ENOENT)


def check_address(address):
    if isinstance(address, tuple):
        if address[0].startswith("127.") and address[0] != "127.0.0.1":
            fail(errno.EADDRNOTAVAIL)
    elif len(name := os.fsencode(address)) > 103:
        raise OSError("AF_UNIX path too long")
    elif name.startswith((b"\0", b"/proc/")):
        fail(errno.ENOENT)


def audit(event, arguments):
    if event in ("open", "os.listdir", "os.scandir", "os.chmod"):
        check_path(arguments[0])
    elif event in ("socket.bind", "socket.connect"):
        check_address(arguments[1])
    elif event == "ctypes.dlsym" and arguments[1] in SYMBOLS:
        raise Unsafe(f"{arguments[1]} of Linux's C library")
    elif event == "import" and arguments[0] == "setproctitle":
        raise Unsafe("setproctitle starts Apple's frameworks")
    elif event == "socket.getaddrinfo" and os.getpid() != FIRST_PID:
        raise Unsafe("getaddrinfo after fork")


def check_before(owner, name, check):
    original = getattr(owner, name)

    def checked(*arguments, **keywords):
        check(*arguments)
        return original(*arguments, **keywords)

    for able in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
        if original in able:
            able.add(checked)
    setattr(owner, name, checked)


def check_option(_, level, option, *rest):
    if (level, option) == (socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
        fail(errno.ENOPROTOOPT)


def check_shutdown(own, _):
    own.getpeername()  # A listener cannot be shut down.


def check_limit(kind, limits):
    if kind == resource.RLIMIT_NOFILE and limits[0] == resource.RLIM_INFINITY:
        raise ValueError("current limit exceeds maximum limit")


def limit_open_files():
    """The soft limit is 256, and the hard one is reported as infinite."""
    get, put, files = resource.getrlimit, resource.setrlimit, resource.RLIMIT_NOFILE
    most = get(files)[1]
    put(files, (256, most))
    resource.getrlimit = lambda kind: (
        (get(kind)[0], resource.RLIM_INFINITY) if kind == files else get(kind)
    )
    resource.setrlimit = lambda kind, limits: put(
        kind, (min(limits[0], most), most) if kind == files else limits
    )
    check_before(resource, "setrlimit", check_limit)


def add_full_sync():
    """Each F_FULLFSYNC is noted in the file that $FULL_SYNCS names, by the file's inode."""
    control = fcntl.fcntl

    def with_full_sync(descriptor, command, *rest):
        if command != F_FULLFSYNC:
            return control(descriptor, command, *rest)
        with open(os.environ.get("FULL_SYNCS", os.devnull), "a") as notes:
            notes.write(f"{os.fstat(descriptor).st_ino}\n")
        return os.fsync(descriptor)

    fcntl.F_FULLFSYNC, fcntl.fcntl = F_FULLFSYNC, with_full_sync


def install():
    selectors.DefaultSelector = selectors.PollSelector
    for module, names in MISSING.items():
        for name in names.split():
            vars(module).pop(name, None)
    if hasattr(os, "process_cpu_count"):  # Without sched_getaffinity, `os` defines it so.
        os.process_cpu_count = os.cpu_count
    system = os.uname_result(("Darwin", *os.uname()[1:]))
    os.uname = lambda: system
    check_before(os, "stat", check_path)
    check_before(os, "readlink", check_path)
    check_before(socket.socket, "getsockopt", check_option)
    check_before(socket.socket, "shutdown", check_shutdown)
    limit_open_files()
    add_full_sync()
    sys.addaudithook(audit)


install()
