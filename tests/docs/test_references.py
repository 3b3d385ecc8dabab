"""What the Markdown files point to exists: links, anchors, paths, commands and Python names."""

import pkgutil
import re
import runpy
import subprocess
from pathlib import Path, PurePosixPath

import click
import pytest

from podling.cli.main import main
from tests.docs.guide_runner import BLOCK, steps
from tests.releases import manual

ROOT = Path(__file__).resolve().parents[2]
FILES = subprocess.check_output(["git", "ls-files"], cwd=ROOT, text=True).splitlines()
# From git, because a directory that was moved stays on disk for the sake of its __pycache__.
TRACKED = {str(path) for name in FILES for path in (name, *PurePosixPath(name).parents)}
PAGES = [name for name in FILES if name.endswith(".md") and not name.startswith("tests/")]
TOP = "|".join(sorted({re.escape(name.split("/")[0]) for name in FILES if "/" in name}))
PATH = re.compile(rf"(?<![\w/.~-])(?:{TOP})/[\w./-]*\w")
WORD = re.compile(r"[A-Za-z]+(-[a-z]+)*")
COMMAND = re.compile(r"(?:^|[ /])podling ((?:[a-z-][\w=-]* ?)(?:[^\n#&|]|(?<=\\)\n)*)", re.M)

each_page = pytest.mark.parametrize("page", PAGES)


def prose(path):
    return BLOCK.sub("", path.read_text())


def code(page):
    """The inline code and the code blocks of a page."""
    inline = re.findall(r"`([^`]+)`", prose(ROOT / page))
    blocks = BLOCK.findall((ROOT / page).read_text())
    return [" ".join(each.split()) for each in inline] + [
        text for language, text in blocks if language in ("sh", "console")
    ]


def anchors(path):
    headings = re.findall(r"^#+ (.*)", prose(path), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", each).lower().replace(" ", "-") for each in headings}


def links(page):
    """Each relative link of a page, as its target's path and an anchor."""
    for link in re.findall(r"\]\((?!https?:)([^)\s]+)\)", prose(ROOT / page)):
        name, _, anchor = link.partition("#")
        yield ((ROOT / page).parent / name if name else ROOT / page).resolve(), anchor


def unknown_words(arguments):
    """The subcommands and long options in a `podling` command line that do not exist."""
    command, unknown = main, []
    words = arguments.split(" -- ")[0].split()
    for previous, word in zip(["", *words], words, strict=False):
        if word.startswith("--"):
            flags = [flag for each in command.params for flag in (*each.opts, *each.secondary_opts)]
            if word.partition("=")[0] not in (*flags, "--help", "--"):
                unknown.append(word)
        elif isinstance(command, click.Group) and WORD.fullmatch(word) and previous[:1] != "-":
            command = command.get_command(click.Context(command), word)
            if command is None or command.name == "kubectl":
                return [*unknown, word] if command is None and word.islower() else unknown
    return unknown


@each_page
def test_links_lead_to_a_file_and_a_heading(page):
    broken = [
        f"{target}#{anchor}"
        for target, anchor in links(page)
        if str(target.relative_to(ROOT)) not in TRACKED
        or (anchor and anchor not in anchors(target))
    ]
    assert not broken


@each_page
def test_paths_of_the_repository_exist(page):
    named = {path for text in code(page) for path in PATH.findall(text)}
    placeholders = {path for path in named if re.search(r"/[A-Z]+\b(?!\.md)", path)}
    missing = sorted(named - placeholders - TRACKED)
    assert not missing


@each_page
def test_commands_and_their_options_exist(page):
    lines = [line for text in code(page) for line in COMMAND.findall(text)]
    assert not {line: words for line in lines if (words := unknown_words(line))}


def test_python_names_can_be_imported():
    names = {name for text in manual.pages(ROOT).values() for name in manual.python_names(text)}
    assert "podling.kube.kinds.POD" in names
    for name in names:
        pkgutil.resolve_name(name)


def test_the_python_api_shows_every_name_that_the_manual_imports():
    pages = manual.pages(ROOT)
    shown = manual.python_names(pages[manual.PYTHON_API])
    words = set(re.findall(r"\w+", pages[manual.PYTHON_API]))
    imports = {each for text in pages.values() for each in manual.imports(text)}
    assert imports
    for module, name, _ in imports:
        assert f"{module}.{name}" in shown or (module in shown and name in words)


def test_the_chart_shows_the_figures_of_its_page():
    script = runpy.run_path(str(ROOT / "scripts/make_chart.py"))
    assert script["CHART"].read_text() == script["chart"](), "run scripts/make_chart.py"


def test_the_figures_of_the_readme_are_those_of_the_performance_page():
    rows = re.findall(r"^\|[^|]+\| \d[^|]+\| \d[^|]+\|$", prose(ROOT / "README.md"), re.M)
    assert len(rows) == 2
    assert all(row in prose(ROOT / "docs/reference/performance.md") for row in rows)


def test_every_page_is_linked_from_another():
    linked = {target for page in PAGES for target, _ in links(page) if target != ROOT / page}
    assert [page for page in PAGES if ROOT / page not in linked] == ["CONTRIBUTING.md", "README.md"]


def test_the_example_of_the_readme_is_one_that_the_testing_guide_runs():
    (example,) = re.findall(r"```python\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)
    assert example in (ROOT / "docs/guide/testing.md").read_text()


def test_the_deploys_of_the_readme_are_those_that_getting_started_runs():
    def commands(page):
        texts = (step.text for step in steps((ROOT / page).read_text()))
        return [text for text in texts if re.match(r"(podling|sed) .*greeter", text)]

    assert commands("README.md")
    assert commands("README.md") == commands("docs/guide/getting-started.md")


def test_the_index_lists_every_guide_and_reference():
    pages = {ROOT / page for page in PAGES if re.match(r"docs/(guide|reference)/", page)}
    assert not pages - {target for target, _ in links("docs/README.md")}


def test_a_wrong_command_line_is_noticed():
    assert unknown_words("image map web --nonsense -- ls --all") == ["--nonsense"]
    assert unknown_words("--dir c image nonsense") == ["nonsense"]
    assert unknown_words("kubectl get pods --watch") == []
