"""How a service's Dockerfile determines the command, paths and user of its packed code."""

import pytest

from podling.deploy.model import ProjectError
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.reading.folders import Read

DOCKERFILE = """
ARG HOME_OF=/usr/src
FROM python:3.12 AS base
ARG HOME_OF
ARG MODE=slow
ENV A="b c" \\
    # A comment.
    MODE=$MODE PATH=/opt/venv/bin:$PATH LITERAL='$MODE'
WORKDIR ${HOME_OF}/shop
RUN <<END
CMD wrong
END
COPY --chown=app . .
CMD ["development"]
FROM base
COPY start.sh /
USER app
ENTRYPOINT ["tini", "--", "/start.sh"]
CMD gunicorn -b :$PORT app:app
"""
SITE = "FROM node\nCOPY . /a\nRUN b\nFROM nginx\nCOPY --from=0 /a/dist /html\nCMD nginx"


def built(tmp_path, dockerfile, keys="", build=""):
    text = f"services: {{web: {{build: {{context: ., {build}}}, {keys}}}}}\nvolumes: {{v: }}"
    common = {"compose.yaml": text, "Dockerfile": dockerfile, "start.sh": "#!/bin/bash -e\n"}
    (write(tmp_path / "shop", common) / "start.sh").chmod(0o644)
    return Read(tmp_path, {"src/main.py": "", "requirements.txt": ""})


def test_the_last_dockerfile_stage_sets_the_command_variables_user_and_code_path(tmp_path):
    read = built(tmp_path, DOCKERFILE, build="args: [MODE=fast]")
    script = "gunicorn -b :$PORT app:app"
    assert read.container()["command"] == ["/bin/bash", "-e", "/start.sh", "sh", "-c", script]
    assert read.values() == {"A": "b c", "MODE": "fast", "LITERAL": "$MODE"}
    assert read.container()["securityContext"] == {"runAsUser": 1000, "runAsGroup": 1000}
    assert read.template()["metadata"]["annotations"]["podling.io/code-at"] == "/usr/src/shop"
    [mount] = read.container()["volumeMounts"]
    assert (mount["mountPath"], mount["subPath"]) == ("/start.sh", "app/start.sh")
    assert read.project.notes == ["no `RUN` is run without --build: the folder is packed as it is"]


@pytest.mark.parametrize(
    ("keys", "build", "command"),
    [
        ("", "target: base", ["development"]),
        ("command: work", "", ["/bin/bash", "-e", "/start.sh", "work"]),
        ("entrypoint: other", "", ["other"]),
        ("entrypoint: [], command: work", "", ["work"]),
        ("entrypoint: /opt/venv/bin/celery", "", ["celery"]),
    ],
)
def test_the_compose_file_overrides_the_dockerfile_s_command_and_entrypoint(
    tmp_path, keys, build, command
):
    assert built(tmp_path, DOCKERFILE, keys, build).container()["command"] == command


@pytest.mark.parametrize(
    ("lines", "code_at", "mounts"),
    [
        ("WORKDIR /code\nCOPY requirements.txt /tmp/\nCOPY src src", "/code", []),
        ("COPY . /srv/a\nWORKDIR /srv/a/src", "/srv/a", []),
        ("WORKDIR /code\nCOPY requirements.txt .\nCOPY src/ .", "/code", ["/code/main.py"]),
        ("WORKDIR /b\nCOPY . .\nFROM node\nCOPY --from=0 /b /srv/c", "/srv/c", []),
        ("COPY . .", "/app", []),
    ],
)
def test_packed_code_is_mounted_where_the_dockerfile_copies_it(tmp_path, lines, code_at, mounts):
    web = built(tmp_path, f"FROM node\n{lines}\nCMD run").web
    assert (web.code_at, [each.target for each in web.packed_mounts]) == (code_at, mounts)


def test_a_copied_script_without_the_executable_bit_is_run_through_its_interpreter(tmp_path):
    read = built(tmp_path, 'FROM node\nCOPY start.sh /usr/local/bin/\nENTRYPOINT ["start.sh"]')
    assert read.container()["command"] == ["/bin/bash", "-e", "/usr/local/bin/start.sh"]


def test_a_bind_mount_of_the_project_folder_makes_the_packed_code_read_only_at_that_path(tmp_path):
    web = built(
        tmp_path, "FROM node\nWORKDIR /code\nCMD run", "volumes: [.:/code, v:/code/data]"
    ).web
    assert (web.code_at, web.is_code_read_only, web.targets) == ("/code", True, ["/code/data"])


def test_a_dockerfile_that_only_copies_files_runs_its_base_image_with_those_mounted(tmp_path):
    read = built(tmp_path, "FROM nginx:1\nCOPY src /usr/share/nginx/html")
    assert read.container()["image"] == "nginx:1" and "command" not in read.container()
    assert read.web.targets == ["/usr/share/nginx/html/main.py"]


@pytest.mark.parametrize(
    ("dockerfile", "problem"),
    [
        (
            'FROM golang\nCOPY . .\nRUN go build -o /bin2/a\nCMD ["/bin2/a"]',
            "runs /bin2/a, which is not",
        ),
        ('FROM node\nCOPY . .\nRUN tsc\nCMD ["node", "dist/a.js"]', "runs dist/a.js, which is not"),
        ("FROM nginx\nRUN apt-get install a", "nginx would have to be built"),
        ('FROM openjdk\nCOPY a.jar .\nCMD ["java", "-jar", "a.jar"]', "runs a.jar, which is not"),
        ("FROM nginx\nRUN a\nCMD nginx", "nginx would have to be built"),
        (SITE, "copies /a/dist, which is not"),
        ("CMD a", "has no FROM"),
    ],
)
def test_a_dockerfile_that_needs_a_run_step_to_work_is_refused_without_the_option_build(
    tmp_path, dockerfile, problem
):
    with pytest.raises(ProjectError, match=problem):
        built(tmp_path, dockerfile)


def test_a_service_that_uses_another_service_s_image_gets_the_same_build(tmp_path):
    text = "services: {web: {build: ., image: s, command: a}, w: {image: 's:latest', command: b}}"
    read = Read(tmp_path, {"compose.yaml": text})
    assert read.services["w"].build == read.web.build == str(read.root)


@pytest.mark.parametrize("dockerfile", [SITE, 'FROM node\nCOPY . .\nCMD ["node", "dist/a.js"]'])
def test_an_ignored_build_output_that_the_dockerfile_needs_must_be_included(tmp_path, dockerfile):
    files = {"compose.yaml": "services: {web: {build: .}}", "Dockerfile": dockerfile}
    files |= {"dist/a.js": "", ".gitignore": "dist"}
    with pytest.raises(ProjectError, match="add --include dist"):
        Read(tmp_path, files)
    web = Read(tmp_path, files, include=[tmp_path / "shop/dist"]).web
    assert (web.image, web.targets) == (
        ("nginx", ["/html/a.js"]) if dockerfile == SITE else ("", [])
    )


def test_code_that_a_dockerfile_copies_to_a_system_directory_is_mounted_at_app_instead(tmp_path):
    web = built(tmp_path, "FROM node\nADD . /tmp\nWORKDIR /tmp\nCMD node src/main.py").web
    assert (web.code_at, web.working_dir) == ("/app", "")


def test_the_entrypoint_of_the_image_node_is_dropped(tmp_path):
    read = built(tmp_path, 'FROM node\nENTRYPOINT ["docker-entrypoint.sh"]\nCMD ["yarn", "start"]')
    assert read.container()["command"] == ["yarn", "start"]
