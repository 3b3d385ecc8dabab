"""Lists the public surface of the Podling that this Python imports, one line for each item.

Run as a program by the Python of a release, so it imports nothing of the tests.
`docs/reference/compatibility.md` says what is public.
"""

import importlib
import inspect
import pkgutil
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path

import click
from click.testing import CliRunner

from podling.cli.kind.program import kind
from podling.cli.main import main
from podling.controlplane.clusterpb import cluster_pb2

PUBLIC_NAMES = Path(__file__).resolve().parents[2] / "docs/reference/public-names.txt"


def lines() -> Iterator[str]:
    yield from commands(main, "podling")
    yield from commands(kind, "kind")
    yield from grpc()
    yield from envtest()
    plugin = importlib.import_module("podling.pytest_plugin")
    yield from (f"fixture {name}" for name in vars(plugin) if name.startswith("podling_"))
    for name in public_names():
        yield f"python {name}{signature(pkgutil.resolve_name(name))}"


def public_names() -> list[str]:
    return PUBLIC_NAMES.read_text().splitlines()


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


if __name__ == "__main__":
    print("\n".join(lines()))  # noqa: T201
