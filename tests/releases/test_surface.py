"""Every command, flag, fixture, gRPC field and Python name of each release is still there."""

import importlib
import inspect
import pkgutil
import random
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from podling.cli.main import main
from podling.cluster import reconfiguration
from podling.cluster.cluster_spec import ClusterSpec
from podling.compat.import_hook import CHANGED
from podling.compat.moved_modules import MOVED
from podling.launcher.errors import LauncherError
from tests.releases import RELEASES, defaults, surface

ADAPTED = {
    "podling.kube.generated_names:generate",
    "podling.kube.http_transport:HttpTransportConfig",
    "podling.kube.informer:InformerFactory",
    "podling.kube.kinds:Kind",
    "podling.kube.reflector:Reflector",
    "podling.launcher.chaos:Chaos",
    "podling.launcher.local_cluster:LocalCluster",
    "podling.launcher.local_cluster:LocalCluster.up",
    "podling.launcher.status:NodeState",
    "podling.testing.cluster:TestCluster",
    "podling.testing.cluster:TestCluster.up",
}
"""Their signatures do not show the old arguments; the tests below call them the old way."""
WITH_OLD_NAMES = {"3fcbfcc7", "57fb068f"}
"""Releases with names that `podling.compat` keeps working, but that the manual does not list."""
DISPUTED_DEFAULTS = {"podling.cluster.cluster_spec:ClusterSpec(tls_san) = None"}
"""Defaults in which one release differed from those before it, whose default counts."""
Parameter = inspect.Parameter


def offered(release, *kinds):
    lines = (RELEASES[release] / "surface.txt").read_text().splitlines()
    return [line for line in lines if line.startswith(kinds)]


@pytest.mark.parametrize("release", RELEASES)
def test_commands_flags_fixtures_grpc_and_envtest_remain(release):
    wanted = offered(release, "command", "flag", "fixture", "grpc", "envtest")
    assert len(wanted) > 100
    assert not set(wanted) - set(surface.lines())


@pytest.mark.parametrize("release", RELEASES)
def test_python_names_remain_and_take_their_old_arguments(release):
    wanted = [line.removeprefix("python ") for line in offered(release, "python")]
    assert len(wanted) > 500
    assert not [f"{line}: {why}" for line in wanted if (why := broken(line))]


@pytest.mark.parametrize("release", RELEASES)
def test_fields_and_arguments_keep_their_defaults(release):
    wanted = set((RELEASES[release] / "defaults.txt").read_text().splitlines())
    assert len(wanted) > 100
    changed = wanted - set(defaults.lines(offered(release, "python"))) - DISPUTED_DEFAULTS
    assert not [line for line in changed if not is_hidden(line)]


def is_hidden(default):
    """Whether an adapter takes the argument, so that today's signature does not show it."""
    name, _, rest = default.partition("(")
    shown = inspect.signature(pkgutil.resolve_name(name)).parameters if name in ADAPTED else None
    is_method_of_kind = name.startswith("podling.kube.kinds:Kind.storage_")
    return is_method_of_kind or (shown is not None and rest.partition(")")[0] not in shown)


def test_the_default_of_tls_san_is_empty_and_keeps_a_cluster_s_names():
    assert ClusterSpec().tls_san == ""
    for spec in ClusterSpec(), replace(ClusterSpec(), nodes=1), ClusterSpec(tls_san=None):
        assert "tls_san" not in reconfiguration.requested(spec, print)
    assert reconfiguration.requested(ClusterSpec(tls_san=""), print)["tls_san"] == ""


def python_names(lines):
    return {line.split()[1].partition("(")[0] for line in lines if line.startswith("python ")}


def test_a_python_name_is_public_only_if_it_is_listed():
    """A release promises what `surface.lines` yields, which fails if a listed name is missing."""
    assert sorted(python_names(surface.lines())) == surface.public_names()


@pytest.mark.parametrize("release", sorted(RELEASES.keys() - WITH_OLD_NAMES))
def test_a_released_name_stays_listed(release):
    assert python_names(offered(release, "python")) <= set(surface.public_names())


def broken(line):
    name, _, parameters = line.partition("(")
    module, _, path = name.partition(":")
    try:
        value = importlib.import_module(module)
        for part in path.split("."):
            value = getattr(value, part)
    except (ImportError, AttributeError) as error:
        return str(error)
    if not parameters or name in ADAPTED or isinstance(value, property):
        return ""
    old = inspect.signature(eval(f"lambda {parameters[:-1].replace('=', '=0')}: 0"))
    return "" if accepts_all_calls(inspect.signature(value), old) else surface.signature(value)


def accepts_all_calls(new, old):
    """Whether the fewest and the most arguments bind to the same names, by position and by name."""
    named = [p for p in old.parameters.values() if p.kind not in (p.VAR_POSITIONAL, p.VAR_KEYWORD)]
    for given in (named, [p for p in named if p.default is p.empty]):
        for by_position in (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD):
            args = [p.name for p in given if p.kind <= by_position]
            try:
                bound = new.bind(*args, **{p.name: p.name for p in given if p.name not in args})
            except TypeError:
                return False
            if any(bound.arguments.get(p.name, p.name) != p.name for p in given):
                return False
    return True


def test_a_changed_signature_is_noticed():
    assert not broken("podling.kube.kinds:find_kind(api_version, kind)")
    for parameters in ("kind, api_version", "api_version", "api_version, kind, more=", "v, kind"):
        assert broken(f"podling.kube.kinds:find_kind({parameters})")
    assert broken("podling.kube.kinds:missing")


def test_a_moved_module_is_the_same_module():
    old = importlib.import_module("podling.kube.errors")
    assert old is importlib.import_module("podling.kube.objects.errors")
    assert old.__spec__.name == "podling.kube.objects.errors"


def test_a_kind_takes_and_has_its_old_fields():
    kinds = importlib.import_module("podling.kube.kinds")
    widget = kinds.Kind("e.com", "v1", "W", "ws", "w", True, "/ws/", short_names=("wi",))
    assert widget == kinds.Kind("e.com", "v1", "W", "ws", True)
    assert widget.path("n", "a") == "/apis/e.com/v1/namespaces/n/ws/a"
    assert (widget.singular, widget.short_names) == ("w", ("wi",))
    assert widget.storage_key("n", "a") == b"/ws/n/a"
    assert kinds.find("apps", "v1", "deployments") is kinds.DEPLOYMENT
    assert kinds.DEPLOYMENT.short_names == ("deploy",)
    assert kinds.DEPLOYMENT.subresource("scale").api_version == "autoscaling/v1"
    assert kinds.NODE.storage_key("", "a") == b"/registry/minions/a"
    selectors = importlib.import_module("podling.kube.field_selectors")
    selector = selectors.parse_for(kinds.POD, "spec.nodeName=a")
    assert selector.matches(selectors.values(kinds.POD, {"spec": {"nodeName": "a"}}))


def test_the_first_clients_take_their_old_arguments():
    def old(name):
        return importlib.import_module(f"podling.kube.{name}")

    dice = random.Random(0)
    assert old("generated_names").generate("a-", dice=dice).startswith("a-")
    config = old("http_transport").HttpTransportConfig(1.0, 30.0, token="t")
    assert (config.connect_timeout, config.keep_alive, config.token) == (1.0, 30.0, "t")
    assert old("informer").InformerFactory(None, dice=dice)
    source = old("reflector").Source(old("kinds").POD)
    assert old("reflector").Reflector(None, source, None, dice=dice)
    events = old("event_series")
    pod = {"kind": "Pod", "apiVersion": "v1", "metadata": {"name": "p", "namespace": "n"}}
    happening = events.happening(pod, "Normal", "Seen", "text", "")
    series = events.Series(happening, "p.1", "n", 0.0, 0.0)
    assert events.event_object(series, "mine", "")["source"] == {"component": "mine"}


def test_the_launcher_takes_its_old_arguments(tmp_path: Path):
    local_cluster = importlib.import_module("podling.launcher.local_cluster")
    testing = importlib.import_module("podling.testing.cluster")
    (tmp_path / "file").touch()
    layout, dice = local_cluster.Layout(tmp_path / "file"), random.Random(0)
    launchers = [
        local_cluster.LocalCluster(layout, float, dice, print),
        local_cluster.LocalCluster(layout=layout, clock=float, dice=dice, say=print),
        local_cluster.LocalCluster(layout, dice, print),
    ]
    status = importlib.import_module("podling.launcher.status")
    assert status.NodeState("n", "True", "127.0.0.1", 1, launcher_pid=2).launcher_pid == 2
    assert list(inspect.signature(status.readiness).parameters) == ["cluster", "probe", "timeout"]
    wanted = local_cluster.Wanted(1, 1, "local")
    for launcher in launchers:
        assert testing.Chaos(launcher, dice=dice)
        with pytest.raises(LauncherError, match="is a file"):
            launcher.up(wanted=wanted, timeout=1)
        with pytest.raises(LauncherError, match="is a file"):
            testing.TestCluster(launcher, 0, dice=dice).up(wanted=wanted)


def test_old_commands_work_and_are_hidden(tmp_path: Path):
    def podling(*arguments):
        return CliRunner().invoke(main, ["--dir", str(tmp_path), *arguments]).output

    assert podling("image", "add", "a", "--", "b") == podling("image", "map", "a", "--", "b")
    assert "b" in podling("image", "list")
    assert " add " not in podling("image", "--help")
    simulate = ("simulate", "store", "--seed=1", "--steps=60", "--no-shrink")
    assert "violated" in podling(*simulate, "--plant", "skip-fsync")
    assert "--plant" not in podling("simulate", "store", "--help")


def test_every_old_module_path_leads_to_todays_module():
    for old in MOVED.keys() - CHANGED:
        assert importlib.import_module(old) is importlib.import_module(MOVED[old])


def test_a_chaos_target_takes_its_old_arguments():
    target = importlib.import_module("podling.launcher.chaos").Target("node-1", ("a",), "node-1")
    assert (target.description, target.processes, target.node) == ("node-1", ("a",), "node-1")


def test_the_modules_of_a_tool_have_moved_with_it():
    for module in "drill.scenario", "explore.reporting.results":
        old = importlib.import_module(f"podling.{module}")
        assert old is importlib.import_module(f"podling.tools.{module}")
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("podling.drill.missing")


def test_each_listed_module_is_a_file():
    """Type checkers, editors and `pkgutil` do not see what only the import hook offers."""
    assert not {name.partition(":")[0] for name in surface.public_names()} & MOVED.keys()
    testing = importlib.import_module("podling.testing")
    for module in pkgutil.iter_modules(testing.__path__):
        public = importlib.import_module(f"podling.testing.{module.name}")
        assert public is sys.modules[public.__name__]
        assert public.__name__.startswith("podling.tools.")


@pytest.mark.ci
def test_importing_one_module_still_makes_its_siblings_attributes_of_the_package():
    program = """if True:
        import podling.kube.client, podling.launcher.status, podling.testing.clusters
        podling.testing.cluster.KubectlError, podling.testing.manifests
        podling.kube.errors.NotFound, podling.launcher.errors.LauncherError
        assert not any(hasattr(each, "missing") for each in (podling.kube, podling.testing))
    """
    subprocess.run([sys.executable, "-c", program], check=True)
