"""What a compose file's `build` means with --build."""

import pytest

from podling.deploy.model import ProjectError
from podling.deploy.reading.folder import Past
from tests.podling.deploy.reading.folders import Read

GO = """
FROM golang AS compiler
COPY . .
RUN go build -o /server
FROM base AS web
COPY --from=compiler /server /server
COPY . /srv
VOLUME /uploads
ENV A=b
CMD ["/server"]
"""


def read(tmp_path, service="build: .", dockerfile=GO, **options):
    files = {"compose.yaml": f"services: {{web: {{{service}}}}}", "Dockerfile": dockerfile}
    return Read(tmp_path, files, **options)


@pytest.mark.parametrize(
    "dockerfile", [GO, "FROM nginx\nRUN a", "FROM a\nRUN b", "FROM a AS b\n" * 300]
)
def test_each_error_about_a_dockerfile_that_cannot_be_packed_suggests_the_option_build(
    tmp_path, dockerfile
):
    with pytest.raises(ProjectError, match="With --build, Docker, Podman or buildah builds it"):
        read(tmp_path, dockerfile=dockerfile)
    assert read(tmp_path, dockerfile=dockerfile, build=True).web.built


def test_a_built_image_keeps_its_own_entrypoint_while_receiving_the_project_s_variables(tmp_path):
    found = read(tmp_path, "build: ., command: [-v]", build=True)
    container = found.container()
    assert container["args"] == ["-v"]
    assert not container.keys() & {"command", "env", "workingDir"}
    assert found.project.settings.changed({"B": "c"}, ()).values("web") == {"B": "c"}


def test_the_option_build_applies_to_later_deploys_until_no_build_is_given(tmp_path):
    python = "FROM python\nCMD python"
    past = Past(read(tmp_path, dockerfile=python, build=True).project.settings)
    assert read(tmp_path, dockerfile=python, past=past).web.built
    past = Past(read(tmp_path, dockerfile=python, past=past, build=False).project.settings)
    assert read(tmp_path, dockerfile=python, past=past).web.build


def test_the_volumes_of_the_dockerfile_and_of_its_base_image_get_claims(tmp_path):
    past = Past(volumes_of={"base": ["/data"]}.get)
    claims = read(tmp_path, past=past, build=True).web.claims
    assert [each.target for each in claims] == ["/data", "/uploads"]
    assert [each.target for each in read(tmp_path, build=True).web.claims] == ["/uploads"]


def test_a_bind_mount_of_the_sources_is_dropped_if_the_built_image_has_them_at_that_path(tmp_path):
    web = read(tmp_path, "build: ., volumes: ['.:/srv', /srv/node_modules]", build=True).web
    assert web.targets == ["/uploads"]
    assert read(tmp_path, "build: ., volumes: ['.:/other']", build=True).web.packed_mounts


def test_the_option_build_is_refused_without_a_dockerfile_or_with_unsupported_build_keys(tmp_path):
    with pytest.raises(ProjectError, match="ssh"):
        read(tmp_path, "build: {ssh: [default]}", build=True)
    with pytest.raises(ProjectError, match="--build needs a Dockerfile"):
        Read(tmp_path / "other", {"Procfile": "web: a"}, build=True)


def test_the_processes_of_a_procfile_run_in_the_built_image_also_in_later_deploys(tmp_path):
    files = {"Procfile": "web: serve\nrelease: migrate", "Dockerfile": GO}
    assert Read(tmp_path, files).web.build
    past = Past(Read(tmp_path, files, build=True).project.settings)
    found = Read(tmp_path, files, past)
    assert all(each.built and not each.build for each in found.services.values())
    assert found.container()["command"] == ["sh", "-c", "serve"]
    assert found.values() == {"PORT": "8000"}
