"""A compose project with data, through a second deploy and a restart of a real cluster."""

import glob
import re
import socket
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.e2e.shell import PODLING, SMALL, Shell
from tests.e2e.waiting import fetch_directly
from tests.podling.deploy.packing.made_projects import write
from tests.waiting import eventually

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.ci,
    pytest.mark.skipif(not glob.glob("/usr/lib/postgresql/*/bin"), reason="needs PostgreSQL"),
]

TAG = Path(max(glob.glob("/usr/lib/postgresql/*"), default="15")).name
COMPOSE = """
services:
  my_db:
    image: postgres:TAG
    environment: {POSTGRES_PASSWORD: hush, VERSION: "${VERSION:-1}"}
    healthcheck: {test: pg_isready -h my_db, interval: 1s}
  mail:
    build: .
    command: sh -c 'python3 -m http.server 1025 & python3 -m http.server 8025'
    ports: [8025]
  hidden: {build: ., command: python3 -m http.server 7000}
  seed:
    build: .
    command: sh -c 'echo seeded >>/code/uploads/log'
    volumes: [uploads:/code/uploads]
  web:
    build: .
    ports: ["${PORT}:8000"]
    volumes: [.:/code, uploads:/code/uploads, ./data:/data]
    depends_on: [my_db, mail, hidden, seed]
volumes: {uploads: }
"""
DOCKERFILE = """
FROM python:3
WORKDIR /code
RUN pip install nothing
COPY . .
COPY start.sh /start.sh
ENV GREETING=hello
ENTRYPOINT ["/start.sh"]
CMD ["python3", "/code/app.py"]
"""
APP = """
import os, urllib.request
from wsgiref.simple_server import make_server

def app(request, respond):
    with open("/data/visits", "a") as file:
        file.write("x" * (request["PATH_INFO"] == "/visit"))
    urllib.request.urlopen("http://hidden:7000/")
    seen = [os.environ["GREETING"], os.environ["ENTERED"], str(os.access("app.py", os.W_OK))]
    seen += [str(urllib.request.urlopen("http://mail:1025/").status), str(os.path.exists("key"))]
    seen += [open(each).read().strip() for each in ("uploads/log", "/data/visits")]
    respond("200 OK", [])
    return [" ".join(seen).encode()]

make_server("0.0.0.0", 8000, app).serve_forever()
"""


def test_a_compose_project_keeps_its_service_names_ports_and_data_as_with_docker_compose(
    podling: Shell, tmp_path, monkeypatch
):
    def answers(expected, path="/"):
        def get():
            try:
                return fetch_directly(f"http://localhost:{port}{path}")
            except OSError as error:
                return str(error)

        eventually(lambda: get() == expected, 90, get)

    def sql(text):
        script = f'PGPASSWORD=$POSTGRES_PASSWORD psql -h 127.0.0.1 -U postgres -Atc "{text}"'
        return podling("kubectl", "-n", "shop", "exec", "deploy/my-db", "--", "sh", "-c", script)

    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    files = {
        "compose.yaml": COMPOSE.replace("TAG", TAG),
        "Dockerfile": DOCKERFILE,
        "app.py": APP,
        ".env": f"PORT={port}",
    }
    files |= {"start.sh": '#!/bin/sh\nENTERED=yes exec "$@"\n', "data/visits": "old"}
    files |= {".dockerignore": "key\ndata", "key": "hush"}
    folder = write(tmp_path / "shop", files)
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")  # So the stand-in runs.
    podling("up", *SMALL)

    output = podling("deploy", str(folder))
    assert f"web: http://localhost:{port}" in output and "seed: completed" in output
    assert re.findall("note: (.*) runs a program .* stand-in", output) == ["my-db"]
    assert re.search("the data of ./data lives in the volume data", output)
    answers("hello yes False 200 False seeded oldx", "/visit")
    sql("CREATE TABLE kept AS SELECT 7")

    monkeypatch.setenv("VERSION", "2")
    assert "variables changed: VERSION" in podling("deploy", str(folder))
    podling("down")
    podling("up")
    answers("hello yes False 200 False seeded oldx")
    podling("kubectl", "-n", "shop", "rollout", "status", "deploy/my-db", "--timeout=90s")
    assert sql("TABLE kept").split() == ["7"]
    assert "finding" not in (status := podling("status")), status


@pytest.mark.release
@pytest.mark.parametrize(
    "check",
    [
        pytest.param("", id="no-healthcheck"),
        pytest.param("healthcheck: {test: 'true'},", id="early-check"),
    ],
)
def test_the_suggested_commands_move_a_database_s_rows_to_its_new_volume(
    podling, tmp_path, monkeypatch, check
):
    def shell(command):
        program = f"{PODLING} --dir {podling.root} kubectl"
        done = subprocess.run(
            command.replace("podling kubectl", program),
            shell=True,
            cwd=tmp_path,
            check=False,
            capture_output=True,
            text=True,
        )
        assert done.returncode == 0, f"{command} exited with {done.returncode}:\n{done.stderr}"
        return done.stdout

    text = f"services: {{db: {{image: 'postgres:{TAG}', "
    text += " environment: [POSTGRES_USER=ann, POSTGRES_PASSWORD=a],"
    text += " volumes: [./a.sql:/docker-entrypoint-initdb.d/a.sql]}}"
    init = "CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t DEFAULT VALUES;"
    folder = write(tmp_path / "shop", {"compose.yaml": text, "a.sql": init})
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")
    podling("up", *SMALL)
    *objects, db = yaml.safe_load_all(
        podling("deploy", str(folder), "--dry-run").partition("warning")[0]
    )
    spec = db["spec"]["template"]["spec"]
    del spec["volumes"][0], spec["containers"][0]["volumeMounts"][0]  # As the last release made it.
    spec["containers"][0]["readinessProbe"] = {"tcpSocket": {"port": 5432}, "periodSeconds": 1}
    (tmp_path / "old.yaml").write_text(yaml.safe_dump_all([*objects, db]))
    shell("podling kubectl apply -f old.yaml && podling kubectl -n shop rollout status deploy/db")
    sql = "podling kubectl -n shop exec deploy/db -- psql -U ann -Atc '{}'".format
    # The port opens before the server takes clients.
    is_ready = "podling kubectl -n shop exec deploy/db -- pg_isready || true"
    eventually(lambda: "accepting" in shell(is_ready), 60, lambda: shell(is_ready))
    shell(sql("INSERT INTO t SELECT generate_series(2, 100)"))

    # The entrypoint evaluates this, so initdb is as late as on a busy machine.
    delay = "POSTGRES_INITDB_ARGS=$$(sleep 7)"
    slow = text.replace("environment: [", f"{check} environment: [{delay}, ")
    write(folder, {"compose.yaml": slow})
    save, restore = re.findall("`(.*?)`", podling("deploy", str(folder), fails=True))
    shell(save)
    podling("deploy", str(folder))
    assert check or "no response" not in shell(is_ready)
    shell(restore)

    assert shell(sql("SELECT count(*) FROM t")).split() == ["100"]
