"""An ordinary compose project with PostgreSQL, and if asked, a site with Redis and uploads."""

import importlib.util
import json
import re
import shlex
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

from tests.machines.failover.clients import PASSWORD, PORT
from tests.machines.lan import Machine
from tests.waiting import eventually

CLAIM = "bank/data"
SITE_PORT = 30080
INSTALLED = Path("/usr/lib/postgresql")
_DRIVER = "pg8000", "scramp", "asn1crypto", "dateutil"


class Places(NamedTuple):
    primary: str
    standby: str
    """The machine with a current standby, or ""."""


def installed_programs() -> Path:
    """Return the folder with the `bin` of the newest PostgreSQL that the system has installed."""
    return max(INSTALLED.glob("*/bin/postgres"), key=lambda it: int(it.parts[-3])).parents[1]


def major_version(programs: Path) -> int:
    printed = subprocess.check_output([programs / "bin/postgres", "--version"], text=True)
    return int(re.findall(r"\d+", printed)[0])


def install(machine: Machine, programs: Path) -> None:
    """Make these the machine's only PostgreSQL, until it is powered off."""
    if not programs.is_relative_to(INSTALLED):
        machine.root(f"mount -t tmpfs -o mode=755 none {INSTALLED}")
        machine.profile = f"cd; PATH={shlex.quote(str(programs))}/bin:$PATH"


class Project:
    def __init__(self, machine: Machine, *, version: int = 0, has_site: bool = False) -> None:
        self.machine = machine
        """Where commands are typed. It may be replaced by any other machine that is up."""
        self._version = version or int(installed_programs().name)
        self._has_site = has_site

    def deploy(self, options: str = "") -> str:
        self.machine("mkdir -p bank/web")
        folder = self.machine.home / "bank"
        (folder / "compose.yaml").write_text(json.dumps(self._compose()))
        if self._has_site:
            _write_site(folder / "web")
        return self.machine(f"podling deploy bank {options}")

    def inside(self, command: str, seconds: float = 200) -> str:
        """Run a command in the primary's container."""
        return self.machine(f"podling kubectl -n bank exec deployment/db -- {command}", seconds)

    def places(self) -> Places:
        """Return what `podling volume list` says, which is nothing while the API is down."""
        listed = self.machine.run("podling volume list -o json")
        rows = [] if listed.returncode else json.loads(listed.stdout)["volumes"]
        for row in (each for each in rows if each["claim"] == CLAIM and not each["moving_to"]):
            current = (each["machine"] for each in row["standbys"] if each["stage"] == "current")
            return Places(row["machine"], next(current, ""))
        return Places("", "")

    def wait_for_standby(self, *, without: str = "", seconds: float = 120) -> Places:
        """Wait for a primary and a current standby, neither of them on the machine `without`."""
        found = Places("", "")

        def is_guarded() -> bool:
            nonlocal found
            found = self.places()
            return all(found) and without not in found

        eventually(is_guarded, seconds, lambda: f"a current standby\n{self.describe()}")
        return found

    def describe(self) -> str:
        roles = "get pv -o 'jsonpath={.items[*].metadata.annotations}'"
        kubectl = f"podling kubectl -n bank get pods -o wide; podling kubectl {roles}"
        return self.machine.run(f"podling status; podling volume list; {kubectl}").stdout

    def _compose(self) -> dict[str, object]:
        data = "/var/lib/postgresql" + ("" if self._version >= 18 else "/data")
        password = {"POSTGRES_PASSWORD": PASSWORD}
        database = {
            "image": f"postgres:{self._version}",
            "environment": password,
            "ports": [f"0.0.0.0:{PORT}:5432"],
            "volumes": [f"data:{data}"],
        }
        if not self._has_site:
            return {"services": {"db": database}, "volumes": {"data": None}}
        web = {
            "build": "web",
            "command": "python3 server.py",
            "environment": password,
            "ports": [f"0.0.0.0:{SITE_PORT}:8000"],
            "volumes": ["uploads:/uploads"],
            "depends_on": ["db", "cache"],
        }
        cache = {"image": "redis", "volumes": ["cache:/data"]}
        services = {"db": database, "cache": cache, "web": web}
        return {"services": services, "volumes": dict.fromkeys(("data", "cache", "uploads"))}


def _write_site(folder: Path) -> None:
    """Write the site's program, and beside it the driver, since no registry can be reached."""
    shutil.copy(Path(__file__).with_name("server.py"), folder)
    for name in _DRIVER:
        spec = importlib.util.find_spec(name)
        assert spec and spec.origin
        source = Path(spec.origin)
        if not spec.submodule_search_locations:
            shutil.copy(source, folder)
            continue
        for each in source.parent, *source.parents[1].glob(f"{name}-*.dist-info"):
            shutil.copytree(each, folder / each.name, dirs_exist_ok=True)
