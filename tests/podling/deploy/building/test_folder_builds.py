"""A build step runs in a copy, and its output is packed and reused."""

import os
import sys

import pytest

from podling.deploy.model import ProjectError
from tests.podling.deploy.building.built_projects import Built
from tests.podling.deploy.dependencies.made_packages import MACH_O, elf
from tests.podling.deploy.packing.made_projects import write


def step(command):
    return {"Procfile": f"web: sleep 9\nbuild: {command}"}


def test_what_a_step_adds_changes_and_removes_is_packed_and_the_folder_stays_as_it_was(tmp_path):
    files = step("echo hello; mkdir out; cp a out/b; echo new >a; rm gone; ln -s $PWD/kept link")
    files |= {"a": "old", "gone": "", "kept": "same", ".gitignore": "out"}
    built = Built(tmp_path, files)
    assert [built.text(each) for each in ("out/b", "a", "link")] == ["old", "new\n", "same"]
    assert not built.files("gone")
    assert "  | hello" in built.said
    assert [each.name for each in built.project.services] == ["web"]
    assert {it.name: it.read_text() for it in built.root.iterdir()} == files


def test_a_step_sees_only_the_packed_files_and_the_project_s_variables(tmp_path, monkeypatch):
    monkeypatch.setenv("CLOUD_TOKEN", "of the shell")
    files = step("find . -type f ! -name seen | sort >seen; env >variables")
    files |= {".env": "COLOR=red", ".gitignore": "notes", "notes": "", ".npmrc": "_authToken=a"}
    built = Built(tmp_path, files)
    assert built.text("seen").split() == ["./.gitignore", "./Procfile"]
    assert "COLOR=red" in built.text("variables")
    assert "CLOUD_TOKEN" not in built.text("variables")


def test_the_secrets_and_caches_that_a_step_writes_are_not_packed(tmp_path):
    command = "mkdir -p .next/cache; for f in .env .npmrc .next/cache/a .next/b; do env >$f; done"
    built = Built(tmp_path, step(command))
    assert [it.name for it in built.files("**/*") if it.is_file() and it.name != "Procfile"] == [
        "b"
    ]


@pytest.mark.parametrize(
    ("edit", "is_reused"),
    [
        ({}, True),
        ({"notes": "ignored"}, True),
        ({"a": "edited"}, False),
        ({"b": ""}, False),
        ({".env": "COLOR=blue"}, False),
    ],
)
def test_the_output_is_reused_until_a_packed_file_or_a_variable_changes(tmp_path, edit, is_reused):
    files = step("echo $$ >out") | {"a": "", ".env": "COLOR=red", ".gitignore": "notes"}
    first = Built(tmp_path, files)
    second = Built(tmp_path, files | edit)
    assert (not second.steps, first.name == second.name) == (is_reused, is_reused)


def test_a_step_that_fails_shows_its_output_and_is_run_again_by_the_next_deploy(tmp_path):
    for _ in range(2):
        said = []
        with pytest.raises(ProjectError, match="failed with status 3, so nothing is deployed"):
            Built(tmp_path, step("echo broken >&2; exit 3"), said=said)
        assert "  | broken" in said


@pytest.mark.parametrize(("program", "system"), [(MACH_O, "macOS"), (elf(40), "linux/arm")])
def test_a_program_that_is_built_for_another_system_is_refused(tmp_path, program, system):
    (write(tmp_path / "shop", {"a": ""}) / "made").write_bytes(program)
    with pytest.raises(ProjectError, match=f"has made server for {system}, but the cluster has"):
        Built(tmp_path, step("cp made server; chmod +x server"))


def test_a_program_for_the_cluster_is_packed_as_executable(tmp_path):
    built = Built(tmp_path, step(f"cp -L {sys.executable} server"))
    assert os.access(built.files("server")[0], os.X_OK)


def test_a_compose_service_s_step_gets_its_variables_and_build_arguments(tmp_path):
    compose = """services:
      web:
        build: {context: ., args: {A: one}}
        command: sleep 9
        environment: {B: two}
        x-podling: {build: echo $$A $$B >out}
    """
    assert Built(tmp_path, {"compose.yaml": compose}).text("out") == "one two\n"


def test_a_step_in_a_service_without_code_is_refused(tmp_path):
    compose = "services: {web: {image: nginx, x-podling: {build: make}}}"
    with pytest.raises(ProjectError, match="a build step needs code"):
        Built(tmp_path, {"compose.yaml": compose})
