"""Bad edits of a real Flask application under gunicorn, on a real node."""

import contextlib
import glob
import json
import re
import signal
import subprocess
import sys
import threading
import urllib.request
from collections import Counter

import pytest

from tests.e2e.shell import PODLING, SMALL, Shell
from tests.e2e.waiting import fetch_directly
from tests.podling.deploy.packing.made_projects import write
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.ci]

APP = """
import os, flask
app = flask.Flask(__name__)
app.get("/", endpoint="index")(lambda: "home")
app.get("/cart", endpoint="cart")(lambda: "cart of " + os.environ["SHOP"])
"""
INIT = """
services:
  db:
    image: postgres
    environment: {POSTGRES_PASSWORD: hush}
    expose: [5432]
    volumes: [data:/var/lib/postgresql/data, ./init:/docker-entrypoint-initdb.d:ro]
volumes: {data: }
"""


@pytest.fixture
def shop(podling: Shell, tmp_path):
    command = f"{sys.executable} -m gunicorn -b 0.0.0.0:$PORT app:app"
    files = {"app.py": APP, "Procfile": f"web: {command}", ".env": "SHOP=ann"}
    podling("up", *SMALL)
    return write(tmp_path / "shop", files)


@contextlib.contextmanager
def polling(output: str):
    """Yield the counts of the answers that a client gets through the Ingress."""
    [port] = re.findall(r"shop\.localhost:(\d+)", output)
    request = urllib.request.Request(
        f"http://127.0.0.1:{port}/cart", headers={"Host": "shop.localhost"}
    )
    answers, stopped = Counter(), threading.Event()

    def poll():
        while not stopped.wait(0.1):
            try:
                answers[fetch_directly(request)] += 1
            except OSError as error:
                answers[str(error)] += 1

    client = threading.Thread(target=poll)
    client.start()
    try:
        eventually(lambda: answers, 30, lambda: "the first answer")
        yield answers
    finally:
        stopped.set()
        client.join()


def test_bad_edits_exit_with_1_while_the_old_version_serves(podling: Shell, shop):
    output = podling("deploy", str(shop))
    (shop / ".env").unlink()

    (shop / "app.py").write_text(f"{APP}import absent_module")
    with polling(output) as answers:
        failure = podling("deploy", str(shop), fails=True)
    assert "No module named 'absent_module'" in failure
    assert "web does not start; the previous version is serving" in failure
    assert set(answers) == {"cart of ann"}

    (shop / "app.py").write_text(APP.replace("SHOP", "SHOPP"))
    with polling(output):
        failure = podling("deploy", str(shop), fails=True)
    assert "web fails its requests" in failure and "KeyError: 'SHOPP'" in failure
    history = json.loads(podling("project", "history", "shop", "-o", "json"))
    assert [each["outcome"] for each in history] == ["succeeded", "failed", "failed"]
    assert re.search(r"shop +1 +1 of 1 services ready", podling("project", "list"))


@pytest.mark.release
def test_a_new_answer_must_be_accepted_and_a_new_variable_loses_no_request(podling: Shell, shop):
    output = podling("deploy", str(shop))

    (shop / "app.py").write_text(f"{APP}app.config['TRUSTED_HOSTS'] = ['shpo.localhost']")
    failure = podling("deploy", str(shop), fails=True)
    assert "web answers shop.localhost/ with the status 400" in failure
    assert "--accept-new-answer" in failure and "the previous version is serving" in failure

    with polling(output) as answers:
        podling("project", "env", "shop", "SHOP=bob")
        eventually(lambda: "cart of bob" in answers, 30, lambda: str(answers))
    assert set(answers) == {"cart of ann", "cart of bob"}
    history = json.loads(podling("project", "history", "shop", "-o", "json"))
    assert [each["outcome"] for each in history] == ["succeeded", "failed", "succeeded"]
    assert re.search(r"shop +3 +1 of 1 services ready", podling("project", "list"))
    assert re.search("SHOP +project env", podling("project", "env", "shop"))

    (shop / "app.py").write_text(APP.replace('"/",', '"/home",'))
    assert "release 4 is serving" in podling("deploy", str(shop), "--accept-new-answer")


@pytest.mark.release
def test_another_folder_needs_replace_and_a_closed_terminal_ends_its_deploy(
    podling: Shell, shop, tmp_path
):
    podling("deploy", str(shop))
    other = write(tmp_path / "other/shop", {"Procfile": "web: false"})
    assert "--replace" in podling("deploy", str(other), fails=True)
    assert "add --name shop" in podling("deploy", str(other), "--down", "--volumes", fails=True)
    arguments = (
        "env",
        "--default-signal=HUP",
        PODLING,
        "--dir",
        podling.root,
        "deploy",
        other,
        "--replace",
    )
    with subprocess.Popen(arguments, stderr=subprocess.PIPE, text=True) as closed:
        assert any("started" in line for line in closed.stderr)
        closed.stderr.close()
        closed.send_signal(signal.SIGHUP)
    assert "failed: the deploy was interrupted" in podling("project", "history", "shop")


@pytest.mark.release
@pytest.mark.skipif(not glob.glob("/usr/lib/postgresql/*/bin"), reason="needs PostgreSQL")
def test_a_database_whose_init_script_has_failed_is_not_deployed(
    podling: Shell, tmp_path, monkeypatch
):
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")  # So the stand-in runs.
    files = {"compose.yaml": INIT, "init/a.sql": "SELECT pg_sleep(1); CREATE TABEL a ();"}
    folder = write(tmp_path / "shop", files)
    podling("up", *SMALL)

    failure = podling("deploy", str(folder), fails=True)
    assert "an init script of db has failed" in failure and "TABEL" in failure

    write(folder, {"init/a.sql": "CREATE TABLE a ();"})
    [delete] = re.findall("`podling (.*?)`", podling("deploy", str(folder), fails=True))
    podling(*delete.split())
    assert "shop is deployed" in podling("deploy", str(folder))
