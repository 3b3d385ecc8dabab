"""A folder that has a Dockerfile, but neither a compose file nor a Procfile."""

import pytest

from podling.deploy.model import ProjectError
from podling.deploy.reading.folder import Past
from tests.podling.deploy.reading.folders import Read


@pytest.mark.parametrize(
    ("lines", "variables", "port"),
    [
        ("", "", 8000),
        ("", "PORT=81", 81),
        ("ENV PORT=82", "", 82),
        ("EXPOSE 83 8000", "", 83),
        ("EXPOSE 83 84", "PORT=81", 83),
        ("EXPOSE 83 84", "PORT=84", 84),
    ],
)
def test_web_is_served_on_the_exposed_port_or_else_on_port(tmp_path, lines, variables, port):
    files = {"Dockerfile": f"FROM a\nRUN b\n{lines}", ".env": f"A=$b\n{variables}"}
    found = Read(tmp_path, files, build=True)
    assert found.web.built
    assert [each.number for each in found.web.ports] == [port]
    assert found.values() == {"A": "$b", "PORT": str(port)}
    assert "Ingress/web" in found.objects


def test_it_is_refused_with_the_way_on_until_one_deploy_has_built_it(tmp_path):
    files = {"Dockerfile": "FROM nginx\nRUN a"}
    with pytest.raises(ProjectError, match=r"^Dockerfile: nginx would have to .* With --build"):
        Read(tmp_path, files)
    past = Past(Read(tmp_path, files, build=True).project.settings)
    assert Read(tmp_path, files, past).web.built


def test_it_is_packed_if_it_needs_no_builder(tmp_path):
    files = {"Dockerfile": 'FROM python\nCOPY . /app\nCMD ["python", "/app/a.py"]', "a.py": ""}
    found = Read(tmp_path, files)
    assert found.web.build == str(found.root)
    assert found.web.command == ["python", "/app/a.py"]
