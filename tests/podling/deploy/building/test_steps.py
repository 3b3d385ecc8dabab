"""Which scripts of a `package.json` build a project."""

import pytest

from podling.deploy.model import ProjectError
from tests.podling.deploy.building.built_projects import BUNDLE, Built, needs_npm, package
from tests.podling.deploy.packing.made_projects import write

pytestmark = [needs_npm, pytest.mark.ci]
SHOP = {
    "Procfile": "web: npm start",
    "package.json": package(build=BUNDLE, start="node dist/main.js"),
    "src.js": "source",
    ".gitignore": "dist",
}
COMPOSE = {"compose.yaml": "services: {web: {build: {context: ., args: {MODE: fast}}}}"}
BUILDER = "FROM node AS b\nARG MODE\nWORKDIR /b\nCOPY . .\nRUN npm ci && npm run build\n"


def test_the_script_build_is_run_and_replaces_an_ignored_output_in_the_folder(tmp_path):
    built = Built(tmp_path, SHOP | {"dist/main.js": "stale"})
    assert (built.steps, built.text("dist/main.js")) == (["npm run build"], "source")


def test_heroku_s_scripts_and_a_postinstall_that_builds_run_in_heroku_s_order(tmp_path):
    names = "heroku-prebuild", "postinstall", "heroku-postbuild", "build"
    manifest = package(**{name: f"echo {name} >>order" for name in names})
    assert Built(tmp_path, SHOP | {"package.json": manifest}).text("order").split() == [*names[:3]]


@pytest.mark.parametrize(
    ("files", "options"),
    [
        ({"Procfile": "web: npm run build && npm start"}, {}),
        ({"package.json": package(build="false", prestart="npm run build", start="node .")}, {}),
        ({".gitignore": "", "dist/main.js": "mine"}, {}),
        ({}, {"install": False}),
        (COMPOSE | {"Dockerfile": "FROM node\nCOPY . .\nRUN npm ci\nCMD npm run dev"}, {}),
    ],
)
def test_a_project_that_works_without_the_deploy_s_build_is_not_built(tmp_path, files, options):
    assert Built(tmp_path, SHOP | files, **options).steps == []


def test_an_output_that_the_user_includes_is_packed_as_it_is(tmp_path):
    built = Built(tmp_path, SHOP | {"dist/main.js": "mine"}, include=[tmp_path / "shop/dist"])
    assert built.text("dist/main.js") == "mine"
    assert any("build is not run, because dist is packed" in each for each in built.said)


def test_the_project_s_own_step_replaces_the_script(tmp_path):
    assert Built(tmp_path, SHOP | {"Procfile": "web: npm start\nbuild: true"}).steps == ["true"]


def test_a_dockerfile_s_script_gets_its_arguments_but_not_the_service_s_secrets(tmp_path):
    files = {
        "compose.yaml": "services: {web: {build: {context: ., args: {MODE: a}}, env_file: .env}}",
        ".env": "PASSWORD=b",
        "Dockerfile": BUILDER + 'CMD ["node", "out.js"]',
        "package.json": package(build="echo $MODE$PASSWORD >out.js"),
    }
    assert Built(tmp_path, files).text("out.js") == "a\n"


def test_an_output_lies_where_a_later_stage_copies_it(tmp_path):
    last = 'FROM node\nWORKDIR /app\nCOPY --from=b /b/dist ./\nCMD ["node", "main.js"]'
    assert (
        Built(tmp_path, SHOP | COMPOSE | {"Dockerfile": BUILDER + last}).text("main.js") == "source"
    )


def test_a_front_end_in_a_folder_of_its_own_is_built_and_mounted_into_nginx(tmp_path):
    dockerfile = "FROM node\nWORKDIR /b\nCOPY ui .\nRUN yarn build\n"
    dockerfile += "FROM nginx\nCOPY --from=0 /b/dist /html"
    files = {
        "ui/package.json": package(build=BUNDLE),
        "ui/src.js": "page",
        "Dockerfile": dockerfile,
    }
    built = Built(tmp_path, COMPOSE | files)
    [web] = built.project.services
    assert (web.image, web.packed_mounts) == ("nginx", [("/html", str(built.root), "ui/dist")])
    assert built.text("ui/dist/main.js") == "page"


def test_a_file_that_the_command_needs_and_the_build_does_not_make_is_refused(tmp_path):
    files = SHOP | COMPOSE | {"Dockerfile": BUILDER + 'CMD ["node", "dist/other.js"]'}
    with pytest.raises(ProjectError, match=r"needs dist/other\.js, which no build step has made"):
        Built(tmp_path, files)


def test_two_services_cannot_build_one_folder_with_different_arguments(tmp_path):
    compose = "services: {a: {build: {args: [MODE=a]}}, b: {build: {args: [MODE=b]}}}"
    with pytest.raises(ProjectError, match="different build arguments"):
        Built(tmp_path, SHOP | {"compose.yaml": compose, "Dockerfile": BUILDER + "CMD npm start"})


def test_a_script_gets_the_public_variables_of_files_that_are_not_packed(tmp_path):
    files = {
        "Dockerfile": BUILDER + "CMD npm start",
        ".env": "VITE_A=a\nVITE_B=local\nPASSWORD=secret",
        ".env.production": "VITE_B=b\nTOKEN=secret",
        "package.json": package(build="echo $VITE_A$VITE_B$PASSWORD$TOKEN >out"),
    }
    assert Built(tmp_path, COMPOSE | files).text("out") == "ab\n"


@pytest.mark.parametrize(("option", "steps"), [("", 2), ("--ignore-scripts", 1)])
def test_a_dockerfile_can_keep_postinstall_from_running(tmp_path, option, steps):
    dockerfile = BUILDER.replace("npm ci", f"npm ci {option}") + "CMD npm start"
    files = {"Dockerfile": dockerfile, "package.json": package(postinstall="true", build="true")}
    assert len(Built(tmp_path, COMPOSE | files).steps) == steps


def test_a_dockerfile_s_prisma_generate_is_a_step(tmp_path, monkeypatch):
    tools = write(tmp_path / "tools", {"prisma": "#!/bin/sh\necho $1 >client"})
    monkeypatch.setenv("PATH", str(tools), prepend=":")
    dockerfile = "FROM node\nCOPY . .\nRUN npx prisma generate\nCMD npm start"
    assert (
        Built(tmp_path, SHOP | COMPOSE | {"Dockerfile": dockerfile}).text("client") == "generate\n"
    )
