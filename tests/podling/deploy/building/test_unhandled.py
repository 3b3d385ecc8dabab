"""Dependencies and builds that a deploy does not handle are refused before anything is packed."""

import pytest

from podling.deploy.model import ProjectError
from tests.podling.deploy.building.built_projects import Built

REFUSED = [
    ("Gemfile", "bundle exec puma", "does not install the dependencies of Gemfile"),
    ("composer.json", "heroku-php-apache2 web/", "dependencies of composer.json"),
    ("go.mod", "PORT=$PORT ./bin/shop", "runs ./bin/shop, which is not packed"),
    ("go.mod", "shop-server", "runs shop-server, which is not packed"),
    ("Cargo.toml", "target/release/shop", "does not build Cargo.toml"),
    ("pom.xml", "env java -jar target/*.jar", "which is not packed"),
]


@pytest.mark.parametrize(("file", "command", "problem"), REFUSED)
def test_a_command_that_needs_them_is_refused_and_each_way_on_works(
    tmp_path, file, command, problem
):
    files = {file: "", "Procfile": f"web: {command}"}
    with pytest.raises(ProjectError, match=f"{problem}.*build step.*--build.*--no-install"):
        Built(tmp_path, files)
    assert Built(tmp_path, files, install=False).files(file)
    assert Built(tmp_path, files | {"Procfile": f"web: {command}\nbuild: true"}).files(file)


@pytest.mark.parametrize(
    ("files", "command"),
    [
        (["Gemfile", "app.py"], "python3 app.py"),
        (["composer.json", "vendor/autoload.php"], "php -S 0.0.0.0:$PORT"),
        (["go.mod", "bin/shop"], "./bin/shop"),
        (["pom.xml", "target/shop-1.jar"], "sleep 1 target/*.jar"),
    ],
)
def test_a_project_that_has_what_its_commands_need_is_packed(tmp_path, files, command):
    built = Built(tmp_path, dict.fromkeys(files, "") | {"Procfile": f"web: {command}"})
    assert built.files(files[1])


@pytest.mark.parametrize(
    "install", ["npm install -g pm2 shop-server@2", "pip install shop-server==2"]
)
def test_a_program_that_only_the_dockerfile_installs_is_refused(tmp_path, install):
    files = {
        "compose.yaml": "services: {web: {build: .}}",
        "Dockerfile": f"FROM node\nCOPY . .\nRUN {install} && true\nCMD shop-server dist",
    }
    with pytest.raises(ProjectError, match="runs shop-server, which only a `RUN`"):
        Built(tmp_path, files)
    assert Built(tmp_path, files, install=False).name
    assert Built(tmp_path, files | {"node_modules/.bin/shop-server": "#!/bin/sh"}).name
