"""Jane follows docs/guide/go-live.md, and then looks after her site from her laptop."""

import contextlib
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

from tests.docs.guide_runner import missing_lines
from tests.inbox import Inbox
from tests.machines import pebble, volume_list
from tests.machines.lan import Lan, until
from tests.machines.stories import shop
from tests.waiting import eventually

GUIDE = (Path(__file__).parents[3] / "docs/guide/go-live.md").read_text()
COMMANDS = re.findall(
    r"(?m)^(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)",
    "".join(re.findall(r"```console\n(.*?)```", GUIDE, re.DOTALL)),
)
"""Each command of the guide, after its machine's name and before the output that is shown."""
DOMAIN = "shop.example.com"
AS_JANE = "--kubeconfig shop.kubeconfig"
DEPLOY = f"podling deploy shop {AS_JANE}"
FIRST_PAGE = "for sale\n"
SECOND_PAGE = "half price\n"
INBOX_ADDRESS = "192.168.77.200"


@contextlib.contextmanager
def prepared(lan: Lan) -> Iterator[Story]:
    """Provide what the guide takes for granted: an authority, DNS records and a chat's webhook."""
    lan.switch.root(f"ip address add {INBOX_ADDRESS}/24 dev switch")
    with (
        pebble.running(lan[9]) as authority,
        contextlib.closing(lan.switch.call(Inbox, INBOX_ADDRESS)) as inbox,
    ):
        yield Story(lan, authority, inbox)


class Story:
    def __init__(self, lan: Lan, authority: pebble.Pebble, inbox: Inbox) -> None:
        self.authority = authority
        self.inbox = inbox
        self.servers = [lan[1], lan[2], lan[3]]
        self.vm1 = lan[1]
        self.laptop = lan[4]

        authority.serve(*self.servers, self.laptop)
        authority.point(DOMAIN, *(each.address for each in self.servers))
        self.vm1.profile += "; export REPOSITORY=repository"
        self.vm1.profile += f" WEBHOOK={inbox.url} HEARTBEAT={inbox.url}/heartbeat"
        self.vm1("echo swordfish >secret")
        self.laptop.profile += f"; export CURL_CA_BUNDLE={pebble.ROOTS}"
        shop.create_folder(self.laptop, FIRST_PAGE)

    def follow_the_guide(self) -> None:
        """Run its commands word for word, except that Pebble stands in for Let's Encrypt.

        These machines have no systemd, so `podling install` only writes its service.
        """
        machines = {each.name: each for each in self.servers} | {"laptop": self.laptop}
        token = ""
        for name, line, shown in COMMANDS:
            if line.startswith("sudo "):  # The guide says to run this one on each machine.
                for each in self.servers:
                    each.root(line.replace("sudo ", ""))
                continue
            if line.startswith("podling deploy"):
                shutil.copy(self.vm1.home / "shop.kubeconfig", self.laptop.home)
            command = line.replace("TOKEN", token)
            command = command.replace("--acme-email $EMAIL", self.authority.options)
            if "--check" in command:  # A reader is slower than the first copy of the volume.
                printed = until(machines[name], command)
            else:
                printed = machines[name](command)
            assert not missing_lines(shown, printed), f"{name}$ {command}\n{printed}"
            if found := re.search(r"--token (\S+)", printed):
                token = found[1]

    def every_machine_serves_the_site_with_https(self) -> None:
        for each in self.servers:
            addresses = (
                f"--resolve {DOMAIN}:80:{each.address} --resolve {DOMAIN}:443:{each.address}"
            )
            printed = self.laptop(f"curl -fsSL {addresses} -w %{{url_effective}} http://{DOMAIN}")
            assert printed == f"{FIRST_PAGE}https://{DOMAIN}/"

    def the_data_has_a_copy_and_a_backup(self) -> None:
        volume = volume_list.row(self.vm1, shop.CLAIM)
        assert volume["copy_machine"] not in ("", volume["machine"])
        assert volume["last_backup"]
        assert "/podling.tar" in self.vm1("restic -r $REPOSITORY -p secret ls latest").split()

    def the_test_alert_and_a_heartbeat_have_arrived(self) -> None:
        assert any(each["test"] for each in self.inbox.messages)
        eventually(lambda: self.inbox.beats > 0, 120, lambda: "a heartbeat")

    def an_unchanged_folder_replaces_no_pod(self) -> None:
        pods = "podling kubectl -n shop get pods -o 'jsonpath={..uid}'"
        before = self.vm1(pods)
        assert "uploading" not in self.laptop(f"rm -r .cache; {DEPLOY}")
        assert self.vm1(pods) == before

    def an_edit_is_deployed_at_the_same_domain(self) -> None:
        self._order(1)
        shop.write(self.laptop, "web/index.html", SECOND_PAGE)
        assert f"web: https://{DOMAIN}\n" in self.laptop(DEPLOY)
        self._wait_for_page(SECOND_PAGE)

    def a_bad_edit_fails_and_the_site_stays_up(self) -> None:
        shop.write(self.laptop, "web/server.py", "raise SystemExit('a bad edit')")
        failed = self.laptop.run(DEPLOY)
        assert failed.returncode == 1, failed.stdout
        assert "a bad edit" in failed.stdout
        assert self._get("/") == SECOND_PAGE

    def a_rollback_brings_back_the_code_and_leaves_the_data(self) -> None:
        self._order(2)
        self.laptop(f"podling project rollback shop {AS_JANE}")
        self._wait_for_page(FIRST_PAGE)
        assert self._get("/orders").split() == ["1", "2"]
        printed = self.laptop(f"podling project run shop {AS_JANE} -- cat index.html </dev/null")
        assert FIRST_PAGE in printed

    def the_log_of_the_bad_edit_is_still_there(self) -> None:
        assert "a bad edit" in self.laptop(f"podling project logs shop {AS_JANE} --release 3")

    def a_restore_undoes_a_later_order(self) -> None:
        self.laptop(f"podling project backup shop shop.backup {AS_JANE}")
        self._order(3)
        self.laptop(f"podling project restore shop shop.backup {AS_JANE}")
        until(self.laptop, f"curl -fsS https://{DOMAIN}/orders")
        assert self._get("/orders").split() == ["1", "2"]
        assert DOMAIN in self.laptop(f"podling project status shop {AS_JANE}")

    def the_kubeconfig_is_good_for_nothing_else(self) -> None:
        self.laptop.refuses(f"{DEPLOY} --name blog")
        assert "blog" not in self.vm1("podling kubectl get namespaces")
        secrets = self.laptop.run(f"kubectl {AS_JANE} get secrets -n kube-system")
        assert secrets.returncode and "Forbidden" in secrets.stdout
        assert not self.laptop.layout.root.exists()

    def a_revoked_user_is_locked_out_and_the_site_stays_up(self) -> None:
        assert "shop" in self.laptop(f"podling project list {AS_JANE}")
        self.servers[1]("podling kubeconfig --project shop --user jane --revoke")
        for each in self.servers:
            listing = f"kubectl {AS_JANE} --server https://{each.address}:6443 get deployments"
            until(self.laptop, f"! {listing}", "You must be logged in")
        shop.write(self.laptop, "web/server.py", shop.SERVER)
        assert "revoked" in self.laptop.refuses(DEPLOY)
        assert self._get("/") == FIRST_PAGE

    def _get(self, path: str) -> str:
        return self.laptop(f"curl -fsS https://{DOMAIN}{path}")

    def _wait_for_page(self, page: str) -> None:
        """The old pods serve for some seconds after the new ones have become ready."""
        until(self.laptop, f"curl -fsS https://{DOMAIN}", page)

    def _order(self, number: int) -> None:
        self.laptop(f"curl -fsS -X POST https://{DOMAIN}/orders/{number}")
