"""Certificates that come from pebble, and renew themselves."""

import http.client
import json
import socket
import threading
from contextlib import closing

import pytest

from podling.cluster.state import cluster_file
from podling.kube.objects import acme
from podling.launcher.forking import process_lock
from tests.e2e.web_pods import web
from tests.machines import pebble
from tests.machines.lan import USER, until
from tests.proxy.ingress.objects import ingress
from tests.waiting import eventually, wait_for

HOST = "shop.example.com"
SECRET = "podling kubectl get secret tls-shop -o jsonpath='{.data.tls\\.crt}'"


def shop():
    made = ingress("web", f"{HOST}/ web")
    made["spec"]["tls"] = [{"hosts": [HOST], "secretName": "tls-shop"}]
    redirect = "nginx.ingress.kubernetes.io/force-ssl-redirect"
    made["metadata"]["annotations"] = {acme.WANTED: "true", redirect: "true"}
    return made


def problem(machine):
    found = json.loads(machine("podling kubectl get ingress web -o json"))
    return found["metadata"]["annotations"].get(acme.PROBLEM, "")


def wait_for_problem(machine, text):
    eventually(lambda: text in problem(machine), 90, lambda: problem(machine))


def connect(client, authority, address, port=443):
    """Return a connection whose certificate has been verified."""
    plain = client.call(socket.create_connection, (address, port), 60)
    connection = http.client.HTTPConnection(HOST)
    connection.sock = authority.trusting().wrap_socket(plain, server_hostname=HOST)
    connection.auto_open = 0
    return connection


def serial(client, authority, address, port=443):
    try:
        with closing(connect(client, authority, address, port)) as connection:
            return connection.sock.getpeercert()["serialNumber"]
    except ConnectionError:
        return None


@pytest.mark.ci_root
def test_a_certificate_comes_once_its_name_leads_to_the_cluster_and_is_not_ordered_again(lan):
    one = lan[1]
    with pebble.running(lan[9]) as authority:
        authority.serve(one)
        one(f"podling up --advertise {one.address} {authority.options}")
        one.apply(shop())
        wait_for_problem(one, f"{HOST} has no IPv4 address")
        assert authority.orders() == 0

        authority.point(HOST, lan[9].address)
        wait_for_problem(one, "The authority gave no certificate")
        assert f"{HOST} leads to {lan[9].address}" in problem(one)

        authority.point(HOST, one.address)
        eventually(lambda: serial(lan[9], authority, one.address), 90, lambda: problem(one))
        eventually(lambda: not problem(one), 60, lambda: problem(one))

        first = one(SECRET)
        one("podling kubectl delete ingress/web secret/tls-shop")
        one.apply(shop())
        until(one, SECRET, first)
        assert (authority.orders(), authority.certificates()) == (2, 1)

        assert "ACME is off" in one("podling up --acme-email ''")
        notes = "podling kubectl get ingress web -o jsonpath='{.metadata.annotations}'"
        eventually(lambda: acme.ACCOUNT not in one(notes), 60, lambda: one(notes))


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_an_ordinary_user_is_told_how_to_get_port_80(lan):
    one = lan[1]
    with pebble.running(lan[9]) as authority:
        authority.serve(one)
        authority.point(HOST, one.address)
        one(f"podling up --advertise {one.address} {authority.options}")
        one.apply(*web(), shop())
        until(one, "podling status", "net.ipv4.ip_unprivileged_port_start")
        assert authority.orders() == 0

        one.root("sysctl net.ipv4.ip_unprivileged_port_start=80")
        one("podling down --grace-period 0; podling up")
        eventually(lambda: serial(lan[9], authority, one.address), 90, lambda: problem(one))
        one("podling down --grace-period 0; podling up")
        eventually(lambda: serial(lan[9], authority, one.address), 90, lambda: problem(one))
        assert authority.orders() == 1


@pytest.mark.release
def test_a_cluster_that_cannot_call_its_public_address_gets_a_certificate(lan):
    one = lan[1]
    with pebble.running(one, http_port=8080) as authority:
        authority.serve(one)
        authority.point(HOST, "127.0.0.1")
        one(f"podling up --replicas 1 --nodes 1 --ingress-ports 8080,8443 {authority.options}")
        one.apply(shop())
        eventually(lambda: serial(one, authority, "127.0.0.1", 8443), 90, lambda: problem(one))
        assert authority.orders() == 1


@pytest.mark.release
@pytest.mark.timeout(900)
def test_ten_renewals_break_no_connection_although_leaders_are_killed_during_orders(lan):
    with pebble.running(lan[9], lifetime=60) as authority:
        authority.serve(lan[1], lan[2], lan[3])
        machines = lan.cluster("both", "both")
        one = machines[0]
        authority.point(HOST, *(each.address for each in machines))
        machines[1](f"podling up {authority.options}")
        one.apply(*web(), shop())
        for each in machines:
            until(
                each,
                f"curl -sf --resolve {HOST}:443:{each.address} --cacert {pebble.ROOTS} https://{HOST}",
            )
        serials, failures, done = set(), [], threading.Event()

        def call():
            try:
                with closing(connect(lan[9], authority, machines[2].address)) as lasting:
                    while not done.wait(0.5):
                        lasting.request("GET", "/")
                        with lasting.getresponse() as response:
                            response.read()
                        assert response.status == 200
                        serials.update(serial(lan[9], authority, e.address) for e in machines)
            except (OSError, AssertionError, http.client.HTTPException) as error:
                failures.append(error)

        client = threading.Thread(target=call)
        client.start()
        try:
            for number in (3, 6, 9):
                kill_leader_during(number, machines, authority)
            eventually(lambda: len(serials) > 10 or failures, 300, authority.log)
        finally:
            done.set()
            client.join()
        assert not failures
        assert None not in serials
        assert (authority.orders(), authority.certificates()) == (11, 11)
        assert not one.status()["expiring_certificates"]


@pytest.mark.release
def test_another_machine_finishes_the_order_of_a_leader_that_is_lost(lan):
    with pebble.running(lan[9]) as authority:
        authority.serve(lan[1], lan[2], lan[3])
        machines = lan.cluster("both", "both", options=authority.options)
        leader, _ = leading(machines)
        other = next(each for each in machines if each is not leader)
        other.apply(shop())
        wait_for_problem(other, "no IPv4 address")
        authority.point(HOST, other.address)
        wait_for_validation(1, authority)
        leader.power_off()
        eventually(lambda: serial(lan[9], authority, other.address), 120, authority.log)
        assert (authority.orders(), authority.certificates()) == (1, 1)


def leading(machines):
    """Return the machine that runs the controllers, and the ID of that process there."""
    lease = "podling kubectl -n kube-system get lease kube-controller-manager"
    holder = machines[0](f"{lease} -o jsonpath='{{.spec.holderIdentity}}'")
    (leader,) = (each for each in machines if each.name in holder)
    (replica,) = cluster_file.load(leader.layout.cluster_file).replicas
    return leader, process_lock.holder(leader.layout.lock(replica.name)).pid


def wait_for_validation(number, authority):
    wait_for(lambda: authority.log().count("Pulled a task") >= number, 300, authority.log)


def kill_leader_during(number, machines, authority):
    eventually(lambda: authority.certificates() >= number - 1, 300, authority.log)
    leader, pid = leading(machines)
    wait_for_validation(number, authority)
    leader.root(f"kill -KILL {pid}")
    leader("podling up")
