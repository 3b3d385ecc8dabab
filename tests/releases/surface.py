"""Lists the public surface of the Podling that this Python imports, one line for each item.

Run as a program by the Python of a release, so it imports nothing of the tests.
`docs/reference/compatibility.md` says what is public.
"""

import ast
import importlib
import inspect
import pkgutil
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path

import click
from click.testing import CliRunner

import podling.kube
from podling.cli.main import main
from podling.controlplane.clusterpb import cluster_pb2

INTERNAL = (
    "cel", "custom", "data", "protobuf", "protobuf_table", "quota", "schema", "schema_table",
    "typed",
)  # fmt: skip
"""Parts of `podling.kube` that only the API server has a use for."""
PARTLY_PUBLIC = {
    "encoding": ("strict_json", "watch_frames"),
    "patches": ("json_patch", "merge_patch", "strategic_merge"),
}
NAMED = {
    "podling.aiokit.clock": ("system_wall_clock",),
    "podling.aiokit.ids": ("system_rng",),
    "podling.launcher.chaos": ("Chaos", "ChaosError", "Fault"),
    "podling.cluster.api_faults": ("FaultRule", "Faults"),
    "podling.cluster.client_activity": ("NotQuiet", "Rbac", "Suggestion"),
    "podling.cluster.cluster_spec": ("ClusterSpec",),
    "podling.cluster.errors": ("LauncherError",),
    "podling.cluster.images": ("ImageTable",),
    "podling.cluster.layout": ("Layout",),
    "podling.launcher.local_cluster": ("ClusterError", "LocalCluster"),
    "podling.launcher.status": ("ClusterStatus", "NodeState", "ReplicaState", "observe"),
    "podling.testing.clock": ("Clock",),
    "podling.testing.cluster": (
        "ClusterFork", "ClusterNamespace", "KubectlError", "ManifestError", "UnknownKind",
        "WaitError",
    ),
    "podling.testing.pods": ("PodRule", "Pods"),
}  # fmt: skip
"""What the fixtures hand out, and what it takes to make the same without them."""


def lines() -> Iterator[str]:
    yield from commands(main, "podling")
    yield from grpc()
    yield from envtest()
    plugin = importlib.import_module("podling.pytest_plugin")
    yield from (f"fixture {name}" for name in vars(plugin) if name.startswith("podling_"))
    for name in (*_kube_modules(), "podling.testing.cluster", "podling.testing.clusters"):
        yield from python(name, _defined(name))
    for name, wanted in NAMED.items():
        yield from python(name, list(wanted))


def commands(command: click.Command, path: str) -> Iterator[str]:
    yield f"command {path}"
    for parameter in command.params:
        if isinstance(parameter, click.Option):
            for flag in (*parameter.opts, *parameter.secondary_opts):
                yield f"flag {path} {flag}"
                for choice in getattr(parameter.type, "choices", ()):
                    yield f"flag {path} {flag}={choice}"
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from commands(command.get_command(context, name), f"{path} {name}")


def grpc() -> Iterator[str]:
    for service in cluster_pb2.DESCRIPTOR.services_by_name.values():
        for method in service.methods:
            yield f"grpc {method.full_name}({method.input_type.name}) {method.output_type.name}"
    for message in cluster_pb2.DESCRIPTOR.message_types_by_name.values():
        for field in message.fields:
            yield f"grpc {field.full_name} number={field.number} type={field.type}"


def envtest() -> Iterator[str]:
    """The variables that `podling envtest` prints, and the programs that it writes."""
    with tempfile.TemporaryDirectory() as cache:
        arguments = ["envtest", "--gc", "--controllers"]
        printed = CliRunner().invoke(main, arguments, env={"XDG_CACHE_HOME": cache}).output
        yield from (f"envtest variable {name}" for name in re.findall(r"export (\w+)", printed))
        programs = sorted(Path(cache).glob("podling/envtest/*/*"))
        yield from (f"envtest program {path.name}" for path in programs)


def json_keys(value: object, path: str) -> Iterator[str]:
    if isinstance(value, dict):
        for key, inner in value.items():
            yield f"json {path}.{key}"
            yield from json_keys(inner, f"{path}.{key}")
    elif isinstance(value, list) and value:
        yield from json_keys(value[0], f"{path}[]")


def python(module_name: str, names: list[str]) -> Iterator[str]:
    module = importlib.import_module(module_name)
    for name in names:
        value = getattr(module, name)
        yield f"python {module_name}:{name}{signature(value)}"
        if inspect.isclass(value):
            own = [each for each in value.__mro__ if each.__module__.startswith("podling.")]
            for member in dict.fromkeys(member for each in own for member in vars(each)):
                if not member.startswith("_"):
                    yield f"python {module_name}:{name}.{member}{signature(getattr(value, member))}"


def signature(value: object) -> str:
    """Such as `(kind, name, *, limit=)`; empty for what is not called."""
    if not getattr(value, "__module__", "").startswith("podling") or not (
        inspect.isfunction(value) or inspect.ismethod(value) or inspect.isclass(value)
    ):
        return ""
    try:
        parameters = inspect.signature(value).parameters.values()
    except ValueError:  # An exception without a constructor of its own.
        return ""
    bare = [
        each.replace(annotation=each.empty, default=each.empty if each.default is each.empty else 0)
        for each in parameters
    ]
    return str(inspect.Signature(bare)).replace("=0", "=")


def _kube_modules() -> Iterator[str]:
    for found in pkgutil.walk_packages(podling.kube.__path__, "podling.kube."):
        part, _, rest = found.name.removeprefix("podling.kube.").partition(".")
        if part not in INTERNAL and rest in PARTLY_PUBLIC.get(part, (rest,)):
            yield found.name


def _defined(module_name: str) -> list[str]:
    """The public names that a module defines, without those that it imports."""
    names = []
    for node in ast.parse(Path(importlib.import_module(module_name).__file__).read_text()).body:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            names.append(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            names += [n.id for each in targets for n in ast.walk(each) if isinstance(n, ast.Name)]
    return [name for name in names if not name.startswith("_") and name != "log"]


if __name__ == "__main__":
    print("\n".join(lines()))  # noqa: T201
