"""Makes the timeline into one page that opens from disk, and loads nothing else."""

import asyncio
import base64
import hashlib
import itertools
import re
from pathlib import Path
from typing import Final

import orjson

from podling.kube.objects.meta import Object
from podling.tools.ui.views.timeline.following import Follower

PAGE: Final = Path(__file__).parents[2] / "page"
ENTRY: Final = PAGE / "views/timeline/exported.js"
STYLES: Final = (
    "style/tokens.css",
    "style/base.css",
    "style/parts.css",
    "views/timeline/view.css",
    "views/timeline/drills.css",
)
WRITES_AT_ONCE: Final = 200
_IMPORT: Final = re.compile(r'^import (\{[^}]*\}) from "([^"]+)";$', re.MULTILINE)
_EXPORT: Final = re.compile(r"^export ((?:async )?(?:function|const|class) (\w+))", re.MULTILINE)


async def content(follower: Follower, title: str) -> Object:
    """Return all writes that the follower has at this moment: see `Content` in `exported.js`."""
    history, state = follower.history, follower.state() | {"problem": ""}
    writes, left_out = list(history.newest_first()), history.left_out()
    differences: dict[str, list[str]] = {}
    # A long history must not hold up the views. But each turn of the event loop is slow while the
    # history is being read, so there must be few.
    for batch in itertools.batched(writes, WRITES_AT_ONCE, strict=False):
        differences |= {each.row["id"]: each.difference() for each in batch}
        await asyncio.sleep(0)
    return {
        "title": title,
        "rows": [each.row for each in writes],
        "differences": differences,
        "state": state,
        "leftOut": left_out,
    }


def page(data: Object) -> bytes:
    """Return the page with `data` in it. Its policy allows its own script and style, by hash."""
    script, style = _script(), "".join((PAGE / name).read_text("utf-8") for name in STYLES)
    policy = (
        f"default-src 'none'; script-src '{_hash(script)}'; style-src '{_hash(style)}'; "
        "base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'; "
        "trusted-types 'none'"
    )
    head = (
        '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">\n'
        f'<meta http-equiv="Content-Security-Policy" content="{policy}">\n'
        '<meta name="viewport" content="width=device-width, initial-scale=1">\n'
        f"<title>Timeline · Podling</title>\n<style>{style}</style>\n"
        f'<script type="module">{script}</script>\n<script type="application/json" id="content">'
    )
    return b"%b%b</script>\n</head><body></body></html>\n" % (head.encode(), _embedded(data))


def _embedded(data: object) -> bytes:
    """Encode the data for a script element, without any `<` that could end the element."""
    return orjson.dumps(data).replace(b"<", rb"\u003c")


def _script() -> str:
    """Join the view's modules, each in a function of its own. A file can import no others."""
    names: dict[Path, str] = {}
    parts = []

    def add(file: Path) -> str:
        if file not in names:
            name = names[file] = f"module{len(names)}"
            text = _IMPORT.sub(
                lambda found: f"const {found[1]} = {add((file.parent / found[2]).resolve())};",
                file.read_text("utf-8"),
            )
            exported = ", ".join(each for _, each in _EXPORT.findall(text))
            body = _EXPORT.sub(r"\1", text)
            parts.append(f"const {name} = (() => {{\n{body}return {{ {exported} }};\n}})();\n")
        return names[file]

    add(ENTRY.resolve())
    return "".join(parts)


def _hash(text: str) -> str:
    return "sha256-" + base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()
