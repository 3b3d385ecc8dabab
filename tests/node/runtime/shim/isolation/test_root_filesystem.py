"""What a container finds in its root. A thread takes the place of its process."""

import asyncio
import errno
import os
import stat
from dataclasses import replace
from pathlib import Path

import pytest

from podling.node import layer_deletions
from podling.node.runtime.shim import linux
from podling.node.runtime.shim.isolation import root_filesystem
from podling.node.runtime.shim.isolation.live_overlays import LiveOverlays
from podling.node.runtime.shim.isolation.mount_plan import NodeFiles
from podling.node.runtime.shim.isolation.sandboxes import Sandbox
from podling.node.runtime.shim.protocol import Bind, ProcessSpec, Resources, Root, SandboxSpec
from tests import abilities
from tests.node.runtime import threads
from tests.waiting import until

pytestmark = abilities.needs(abilities.CONTAINERS)

# A pod's own /dev/shm is reached by way of /proc/self, which would lead out of the thread.
SANDBOX = Sandbox(SandboxSpec(host_ipc=True), "root", {}, None)
NO_EXCEPTIONS = NodeFiles()
MS_SHARED = 1 << 20


def create(folder, files):
    """Create files with their texts. A name that ends with a slash is a directory."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        if name.endswith("/"):
            (folder / name).mkdir(exist_ok=True)
        else:
            (folder / name).write_text(text)
    return str(folder)


def read(*paths):
    """Return the text of each file, the sorted names in each directory, and None for the rest."""
    return [
        sorted(os.listdir(path)) if path.is_dir() else path.read_text() if path.exists() else None
        for path in map(Path, paths)
    ]


def writable(*folders):
    """Return the directories in which a file can be created. The others must be read-only."""
    found = []
    for folder in folders:
        try:
            Path(folder, "written").touch()
            found.append(folder)
        except OSError as error:
            if error.errno != errno.EROFS:
                raise
    return found


def ownership(path):
    status = os.lstat(path)
    return status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)


def inside(spec, look, *, node=NO_EXCEPTIONS, sandbox=SANDBOX, live=None, on_node=int):
    """Return what `look` finds in a container. `on_node` can first make mounts for the node."""

    def work():
        on_node()
        root_filesystem.enter(spec, sandbox, node, live)
        return look()

    return threads.in_thread(work, threads.MOUNTS | threads.FILES)


@pytest.fixture
def layers(tmp_path):
    lower = {"etc/motd": "old", "etc/kept": "kept", "srv/a": "a", "srv/b/c": "c"}
    upper = create(tmp_path / "layers/1", {"etc/motd": "new"})
    return upper, create(tmp_path / "layers/0", lower)


@pytest.fixture
def container(tmp_path, layers):
    def spec(*binds, cwd="/", user=None, **root):
        root = Root(**{"changes": str(tmp_path / "a,b:c"), "layers": layers} | root)
        return ProcessSpec(("app",), {}, cwd, sandbox="s", root=root, binds=binds, user=user)

    return spec


@pytest.fixture
def data(tmp_path):
    return create(tmp_path / "data", {"file": "data", "inner/": ""})


def test_higher_layers_cover_lower_ones_and_changes_stay_out_of_both(container, layers):
    os.chown(layers[0], 7, 8)
    os.chmod(layers[0], 0o751)

    def look():
        found = read("/", "/etc/motd", "/etc/kept")
        Path("/etc/motd").write_text("changed")
        return found, ownership("/"), os.getcwd()

    top = ["dev", "etc", "proc", "srv", "sys"]
    assert inside(container(), look) == ([top, "new", "kept"], (7, 8, 0o751), "/")
    assert read(f"{layers[0]}/etc/motd") == ["new"]
    assert ownership(container().root.changes)[2] == 0o700, "others could reach its setuid files"


def test_what_a_layer_lists_as_deleted_is_gone(container, layers):
    layer_deletions.write(layers[0], ["etc/kept", "srv/b", "srv/b/c"])
    found = inside(container(), lambda: read("/etc", "/srv", f"/{layer_deletions.NAME}"))
    assert found == [["motd"], ["a"], None]


def test_a_disk_that_is_an_overlay_itself_still_takes_a_container(container, tmp_path):
    create(tmp_path, {"disk/": "", "under/": "", "over/": "", "work/": ""})
    options = f"lowerdir={tmp_path}/under,upperdir={tmp_path}/over,workdir={tmp_path}/work"

    def on_node():
        linux.mount("overlay", f"{tmp_path}/disk", "overlay", data=options)

    spec = container(changes=f"{tmp_path}/disk/changes")
    assert inside(spec, lambda: writable("/etc"), on_node=on_node) == ["/etc"]


def test_a_read_only_root_leaves_only_the_writable_volumes_writable(container, data):
    binds = (Bind(data, "/data/deep/ro", read_only=True), Bind(data, "/data"))
    spec = container(*binds, read_only=True, writable_paths=("/srv",))
    folders = ("/", "/etc", "/data", "/data/deep/ro", "/srv")
    found = inside(spec, lambda: (writable(*folders), read("/data/deep/ro/file")))
    assert found == (["/data", "/srv"], ["data"])
    assert os.path.exists(f"{data}/written")


@pytest.mark.parametrize(("recursive", "expected"), [(False, ["/data/inner"]), (True, [])])
def test_mounts_below_a_read_only_volume_are_read_only_on_request(
    container, data, recursive, expected
):
    spec = container(Bind(data, "/data", read_only=True, recursive_read_only=recursive))

    def on_node():
        threads.mount("tmpfs", f"{data}/inner", "tmpfs")

    assert inside(spec, lambda: writable("/data", "/data/inner"), on_node=on_node) == expected


def test_a_link_in_the_image_cannot_lead_a_volume_to_the_node(container, layers, data, tmp_path):
    os.symlink(tmp_path / "outside", f"{layers[0]}/link")
    spec = container(Bind(f"{data}/file", "/link/file"))
    assert inside(spec, lambda: read(tmp_path / "outside/file")) == ["data"]
    assert not (tmp_path / "outside").exists()


@pytest.mark.parametrize(
    ("source", "target", "reason"),
    [
        ("gone", "/a", "it does not exist"),
        ("inner", "/", "cannot replace the root"),
        ("inner", "/proc/sys", "or be in /proc"),
        ("inner", "/etc/motd", "is a file, the other a directory"),
        ("file", "/etc", "is a file, the other a directory"),
    ],
)
def test_a_volume_that_cannot_be_mounted_is_named(container, data, source, target, reason):
    with pytest.raises(OSError, match=f"cannot mount {data}/{source} at {target}: .*{reason}"):
        inside(container(Bind(f"{data}/{source}", target)), int)


def test_an_image_volume_shows_a_path_of_its_image_and_nothing_beyond(container, layers, data):
    os.symlink(data, f"{layers[0]}/out")
    spec = container(Bind("", "/all", layers=layers[1:]), Bind("etc", "/part", layers=layers))
    found = inside(spec, lambda: (read("/all/etc/motd", "/part/motd"), writable("/all", "/part")))
    assert found == (["old", "new"], [])
    for path in ("gone", "out"):
        spec = container(Bind(path, "/part", layers=layers), changes=f"{data}/changes-{path}")
        with pytest.raises(OSError, match="the image has no such path"):
            inside(spec, int)


def test_a_declared_volume_starts_as_a_true_copy_of_the_images_directory(container, layers, data):
    srv = Path(layers[1], "srv")
    (srv / "hard").hardlink_to(srv / "a")
    (srv / "soft").symlink_to("b/c")
    os.mkfifo(srv / "fifo")
    os.mknod(srv / "device", stat.S_IFCHR, os.makedev(1, 3))
    for path in (srv, srv / "b", srv / "b/c"):
        os.chown(path, 7, 8)
        path.chmod(0o750)

    def look():
        os.rename("/srv/b", "/srv/moved")  # An overlay would refuse this.
        assert read("/srv", "/srv/moved/c") == [["a", "fifo", "hard", "moved", "soft"], "c"]
        assert {*map(ownership, ("/srv", "/srv/moved", "/srv/moved/c"))} == {(7, 8, 0o750)}
        assert os.path.samefile("/srv/a", "/srv/hard")
        assert os.readlink("/srv/soft") == "b/c"
        assert os.statvfs("/srv").f_flag & os.ST_NODEV
        assert writable("/", "/absent") == ["/absent"]
        assert read("/data/inner") == [[]]
        Path("/etc/motd").write_text("a declared file is writable too")

    declared = ("/", "/srv", "/absent", "/etc/motd", "/data/inner", "/proc/a")
    inside(container(Bind(data, "/data"), read_only=True, writable_paths=declared), look)


def test_masked_paths_are_empty_and_read_only_paths_cannot_be_written(container):
    spec = container(
        masked_paths=("/srv/b", "/etc/motd", "/gone"), read_only_paths=("/etc", "/gone")
    )
    found = inside(spec, lambda: (read("/srv/b", "/etc/motd"), writable("/srv", "/srv/b", "/etc")))
    assert found == ([[], ""], ["/srv"])


def test_a_volume_cannot_turn_a_mask_into_the_file_that_it_hides(container, data):
    os.symlink("/etc/motd", f"{data}/null")
    with pytest.raises(OSError, match="a volume has replaced /dev/null"):
        inside(container(Bind(data, "/dev"), masked_paths=("/etc/motd",)), int)


def test_the_home_is_the_users_unless_it_is_a_volume(container, data):
    spec = container(cwd="/work/here", user=7, home="/pod")
    found = inside(spec, lambda: (ownership("/pod"), ownership("/work/here")))
    assert found == ((7, 0, 0o755), (0, 0, 0o755))
    spec = container(Bind(data, "/pod"), user=7, home="/pod", changes=f"{data}/inner")
    assert inside(spec, lambda: ownership("/pod")[0]) == 0


def test_an_ordinary_container_has_the_usual_devices_and_cannot_add_one(container):
    def look():
        assert set(os.listdir("/dev")) == {
            *("full", "null", "random", "tty", "urandom", "zero", "mqueue", "pts", "shm"),
            *("fd", "ptmx", "stdin", "stdout", "stderr"),
        }
        links = [os.readlink(f"/dev/{name}") for name in ("stdin", "stdout", "stderr")]
        assert links == [f"{os.readlink('/dev/fd')}/{number}" for number in range(3)]
        assert os.path.isdir("/dev/fd")
        with open("/dev/zero", "rb", buffering=0) as zero:
            assert zero.read(1) == b"\0"
        modes = [ownership(path)[2] for path in ("/dev", "/dev/null", "/dev/pts/ptmx")]
        assert modes == [0o755, 0o666, 0o666]
        assert os.path.samefile("/dev/ptmx", "/dev/pts/ptmx")
        assert os.listdir("/dev/pts") == ["ptmx"]
        for path, flags in {
            "/": os.ST_NODEV,
            "/dev": os.ST_NODEV | os.ST_NOSUID,
            "/dev/pts": os.ST_NOSUID | os.ST_NOEXEC,
            "/sys": os.ST_RDONLY,
            "/sys/fs/cgroup": os.ST_RDONLY,
        }.items():
            assert os.statvfs(path).f_flag & flags == flags, path
        assert os.listdir("/sys/class")
        return os.stat("/dev/null").st_dev, os.stat("/dev/shm").st_dev

    null, shared_memory = inside(container(), look)
    assert null != os.stat("/dev/null").st_dev, "a chmod there would change the node's file"
    assert shared_memory == os.stat("/dev/shm").st_dev, "this pod has hostIPC"


def test_a_privileged_container_has_the_nodes_devices(container):
    def devices():
        found = {path: path.lstat() for path in Path("/dev").iterdir() if path.name != "ptmx"}
        return {path: status.st_rdev for path, status in found.items() if status.st_rdev}

    found, flags = inside(
        container(privileged=True), lambda: (devices(), os.statvfs("/dev").f_flag)
    )
    assert found == devices()
    assert not flags & os.ST_NODEV


@pytest.mark.parametrize("name", ["dev", "proc", "sys"])
def test_an_image_cannot_redirect_the_kernels_directories(container, layers, name):
    os.symlink("srv", f"{layers[0]}/{name}")
    with pytest.raises(OSError, match=f"must not be a symbolic link in an image: '/{name}'"):
        inside(container(), int)


@pytest.mark.parametrize(
    ("keys", "path"), [(("cgroup", "memory"), "file"), (("cgroup", "cpuacct"), "cpuacct/file")]
)
def test_a_container_sees_only_its_own_cgroup_and_cannot_change_it(container, data, keys, path):
    spec = replace(container(), resources=Resources(dict.fromkeys(keys, data)))
    file = Path("/sys/fs/cgroup", path)
    assert inside(spec, lambda: (read(file), writable(file.parent))) == (["data"], [])


def test_a_pod_with_its_own_network_sees_only_its_own_interfaces(container):
    def on_node():
        linux.unshare(threads.NETWORK)

    sandbox = replace(SANDBOX, namespaces={"net": -1})
    paths = ("/sys/class/net/lo/flags", "/sys/fs/cgroup")
    found = inside(container(), lambda: read(*paths), sandbox=sandbox, on_node=on_node)
    assert found == ["0x8\n", *read("/sys/fs/cgroup")], "a new loopback device is down"


@pytest.mark.parametrize(
    ("propagation", "expected"),
    [("private", (False, False)), ("slave", (True, False)), ("shared", (True, True))],
)
def test_mounts_propagate_in_the_requested_directions(container, data, propagation, expected):
    def on_node():
        threads.mount("tmpfs", data, "tmpfs")
        threads.mount("none", data, flags=MS_SHARED)
        create(Path(data), {"of-node/": "", "of-pod/": "", "nested/": ""})
        with threads.waiting_thread(threads.FILES) as call:
            call(linux.unshare, linux.CLONE_NEWNS)
            call(root_filesystem.enter, spec, SANDBOX, NO_EXCEPTIONS, None)
            call(threads.mount, "tmpfs", "/data/of-pod", "tmpfs")
            threads.mount("tmpfs", f"{data}/of-node", "tmpfs")
            assert not os.path.ismount(f"{data}/nested"), "it would outlive the container"
            return call(os.path.ismount, "/data/of-node"), os.path.ismount(f"{data}/of-pod")

    nested = Bind(create(Path(f"{data}-2"), {"file": ""}), "/data/nested")
    spec = container(Bind(data, "/data", propagation=propagation), nested)
    assert threads.in_thread(on_node, threads.MOUNTS) == expected


async def test_a_copy_on_write_volume_keeps_changes_private_and_follows_the_node(container, data):
    spec = container(Bind(data, "/data", read_only=True, copy_on_write=True), user=7)
    live = LiveOverlays()
    ended = asyncio.Event()
    with threads.waiting_thread(threads.MOUNTS | threads.FILES) as call:
        call(root_filesystem.enter, spec, SANDBOX, NO_EXCEPTIONS, live)
        assert call(writable, "/data") == ["/data"]
        assert call(ownership, "/data")[0] == 7
        assert call(read, "/data/late") == [None]
        create(Path(data), {"late": "late"})
        live.refresh_until(ended)
        await until(lambda: call(read, "/data/late") == ["late"], "the new file is seen")
        os.unlink(f"{data}/late")
        await until(lambda: call(read, "/data/late") == [None], "the deleted file is gone")
    ended.set()
    await until(lambda: not holds_overlay(), "the shim lets go of the container's overlay")
    assert read(data) == [["file", "inner"]]


def holds_overlay():
    with os.scandir("/proc/self/fd") as entries:
        return any("fscontext" in os.path.realpath(each) for each in entries)


@pytest.fixture
def node(tmp_path, monkeypatch):
    """A home with credentials, the node's own cluster and another one."""
    files = {
        "notes": "notes",
        ".ssh/key": "secret",
        ".netrc": "secret",
        "own/pki/key": "secret",
        ".podling/pki/key": "secret",
    }
    monkeypatch.setenv("HOME", home := create(tmp_path / "home", files))
    return NodeFiles(hidden=f"{home}/own", shown=(home,))


def test_without_an_image_it_sees_a_copy_of_the_nodes_files_without_secrets(
    container, node, tmp_path
):
    (home,) = node.shown
    (tmp_path / "unrelated").touch()

    def look():
        secrets = read(*(f"{home}/{name}" for name in (".ssh", ".netrc", "own", ".podling")))
        assert secrets == [[], "", [], []]
        assert read(f"{home}/notes", tmp_path / "unrelated") == ["notes", None]
        assert writable(home, str(tmp_path)) == [home, str(tmp_path)]
        assert not [each for each in os.scandir("/run") if each.is_file(follow_symlinks=False)]
        return read("/etc/passwd"), ownership("/tmp"), os.path.isdir("/run/lock")

    found = inside(container(layers=()), look, node=node)
    assert found == (read("/etc/passwd"), ownership("/tmp"), os.path.isdir("/run/lock"))
    assert read(f"{home}/written", tmp_path / "written") == [None, None]


def test_a_read_only_root_of_the_nodes_files_includes_its_own_directories(container, node):
    spec = container(layers=(), read_only=True)
    assert inside(spec, lambda: writable(*node.shown, node.hidden), node=node) == []


@pytest.mark.parametrize("is_privileged", [True, False])
def test_credentials_are_shown_to_privileges_or_a_volume_but_a_clusters_keys_never(
    container, node, is_privileged
):
    (home,) = node.shown
    binds = [Bind(home, "/home-volume")]
    if not is_privileged:
        binds.append(Bind(f"{home}/.ssh", f"{home}/.ssh"))
    paths = (f"{home}/.ssh/key", node.hidden, "/home-volume/own", "/home-volume/.podling/pki")
    spec = container(*binds, layers=(), privileged=is_privileged)
    assert inside(spec, lambda: read(*paths), node=node) == ["secret", [], [], []]


def test_a_volume_of_the_nodes_devices_has_no_disks(container):
    def disks(folder):
        return [path for path in Path(folder).iterdir() if stat.S_ISBLK(path.lstat().st_mode)]

    assert inside(container(Bind("/dev", "/host")), lambda: disks("/host")) == []


@pytest.mark.parametrize("read_only", [False, True])
@pytest.mark.parametrize("place", [".ssh/more", ".ssh/../.ssh/more", ".podling/pki/more"])
def test_a_volume_in_a_masked_directory_reveals_nothing_beside_it(
    container, node, data, place, read_only
):
    (home,) = node.shown
    target = f"{home}/{place}"
    folder = os.path.dirname(target)

    def look():
        return read(folder, f"{target}/file"), writable(folder, target)

    spec = container(Bind(data, target), layers=(), read_only=read_only)
    may_write = [target] if read_only else [folder, target]
    assert inside(spec, look, node=node) == ([["more"], "data"], may_write)
    assert read(folder) == [["key"]]
