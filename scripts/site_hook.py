"""MkDocs hook: gives the site the layout of the repository, so that the same links work in both.

The README becomes the home page. A source file or directory that a page links to, such as an
example, becomes a page that shows its text.
"""

import os
import re
import subprocess
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel

ROOT = Path(__file__).resolve().parents[1]
RELATIVE_LINK = re.compile(r"(?<=\]\()[\w./-]+(?=\))")
TABLE_ROW = re.compile(r"^\|.*", re.MULTILINE)
CODE = re.compile(r"`[^`]*`")
LANGUAGES = {".go": "go", ".proto": "proto", ".py": "python", ".yaml": "yaml", ".yml": "yaml"}
SHOWN_AS_THEY_ARE = (".md", ".png", ".svg")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Replace the files that MkDocs found in `docs`, and keep those of the theme."""
    site = Files(file for file in files if file.src_dir != config.docs_dir)
    for name in repository_files("*.md", "docs/pictures", "docs/site.css", ":!tests"):
        file = File(name, str(ROOT), config.site_dir, config.use_directory_urls)
        site.append(file)
        if file.is_documentation_page():
            link_to_listings(file, site, config)
    return site


def on_page_markdown(markdown: str, **_: object) -> str:
    """GitHub needs a backslash before a `|` in a table's code, but the site would show it."""

    def unescape(row: re.Match[str]) -> str:
        return CODE.sub(lambda code: code[0].replace(r"\|", "|"), row[0])

    return TABLE_ROW.sub(unescape, markdown)


def link_to_listings(page: File, site: Files, config: MkDocsConfig) -> None:
    """Point a page's links to source files at their listings, and add those to the site."""

    def redirect(link: re.Match[str]) -> str:
        target = os.path.normpath(Path(page.src_uri).parent / link[0])
        if target.endswith(SHOWN_AS_THEY_ARE) or not (ROOT / target).exists():
            return link[0]
        if f"{target}.md" not in site.src_uris:
            file = File.generated(config, f"{target}.md", content=listing(target))
            file.inclusion = InclusionLevel.NOT_IN_NAV
            site.append(file)
        return f"{link[0]}.md"

    page.content_string = RELATIVE_LINK.sub(redirect, page.content_string)


def listing(target: str) -> str:
    """Return a page with the text of a file, or of all files in a directory."""
    parts = [f"# {target}"]
    for name in repository_files(target):
        if name != target:
            parts.append(f"## `{Path(name).relative_to(target)}`")
        language = LANGUAGES.get(Path(name).suffix, "text")
        parts.append(f"````{language}\n{(ROOT / name).read_text()}\n````")
    return "\n\n".join(parts)


def repository_files(*patterns: str) -> list[str]:
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", *patterns]
    return subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
