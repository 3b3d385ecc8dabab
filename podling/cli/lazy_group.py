"""A group of commands whose modules are imported only when they are called, to start fast."""

from collections.abc import Mapping
from typing import Any

import click
from click.shell_completion import CompletionItem

from podling.launcher.forking.preloading import preload


class LazyGroup(click.Group):
    """A group that imports each command on first use. `places` maps names to `module:attribute`."""

    def __init__(self, *args: Any, places: Mapping[str, str], **rest: Any) -> None:
        super().__init__(*args, **rest)
        self._places = places

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self._places)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return load_command(self._places[cmd_name]) if cmd_name in self._places else None

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Offer the names without their help, which would take importing every command."""
        names = [CompletionItem(name) for name in self._places if name.startswith(incomplete)]
        return names + click.Command.shell_complete(self, ctx, incomplete)


def load_command(place: str) -> click.Command:
    """Import the command at `module:attribute`."""
    module, attribute = place.split(":")
    command: click.Command = getattr(preload(module), attribute)
    return command
