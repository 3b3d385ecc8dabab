"""Startup, liveness and readiness probes."""

import time

from tests.twin.nodes.states import condition, done, ready, running, status


def readiness_gate(trial):
    trial.start(spec="readinessGates: [{conditionType: a.test/b}]")
    trial.look()
    trial.patch("pods/p/status", "status: {conditions: [{type: a.test/b, status: 'True'}]}")
    trial.see("ready", trial.within(30, ready))


def probe_http_broken_body(trial):
    trial.probe(
        {
            name: f"httpGet: {{port: 8080, path: /{name}}}"
            for name in ("short", "stall", "none", "nohead")
        }
    )


def probe_http_sloppy_server(trial):
    trial.probe(
        {
            name: f"httpGet: {{port: 8080, path: /{name}}}"
            for name in ("lf", "twice", "both", "extra")
        }
    )


def probe_http_long_header(trial):
    trial.probe({"long": "httpGet: {port: 8080, path: /long}"})


def probe_https(trial):
    trial.probe(
        {"tls": "httpGet: {port: 8443, scheme: HTTPS}", "plain": "httpGet: {port: 8443}"},
        "exec serve https 8443",
    )


def probe_tcp(trial):
    trial.probe(
        {
            "open": "tcpSocket: {port: 8080}",
            "shut": "tcpSocket: {port: 8081}",
            "local": "tcpSocket: {port: 8080, host: 127.0.0.1}",
        }
    )


def probe_server_on_localhost(trial):
    trial.probe({"web": "httpGet: {port: 8080}"}, "exec serve http 8080 127.0.0.1")


def probe_exec_timeout(trial):
    trial.probe({"slow": "exec: {command: [sleep, '5']}", "quick": "exec: {command: [echo]}"})


def probe_exec_expands_literal(trial):
    trial.start(
        container="env: [{name: A, value: a}], "
        "readinessProbe: {exec: {command: [test, $(A), '=', a]}, periodSeconds: 2, "
        "timeoutSeconds: 9}"
    )
    trial.see("ready", trial.within(20, ready))


def liveness_kills(trial):
    trial.run(
        container="livenessProbe: "
        "{tcpSocket: {port: 9}, initialDelaySeconds: 3, periodSeconds: 1}, "
        "lifecycle: {preStop: {exec: {command: [sh, -c, echo pre >/proc/1/fd/1]}}}"
    )


def liveness_own_grace(trial):
    trial.pod(
        "exec sleep 999",
        "livenessProbe: {tcpSocket: {port: 9}, periodSeconds: 1, terminationGracePeriodSeconds: 2}",
        "terminationGracePeriodSeconds: 300, restartPolicy: Always",
    )
    trial.see(
        "exit code",
        status(trial.until(lambda pod: status(pod).get("lastState")))["lastState"]["terminated"][
            "exitCode"
        ],
    )


def liveness_first_run(trial):
    """A server that needs 5 seconds, and a probe whose period is far longer."""
    trial.pod(
        "trap exit TERM; sleep 5 & wait; exec serve http 8080",
        "livenessProbe: {tcpSocket: {port: 8080}, periodSeconds: 40, failureThreshold: 1}",
    )
    trial.see("killed", trial.within(50, done))


def startup_probe_holds_liveness(trial):
    trial.start(
        container="startupProbe: {tcpSocket: {port: 9}, periodSeconds: 2, failureThreshold: 99}, "
        "livenessProbe: {tcpSocket: {port: 9}, periodSeconds: 1}"
    )
    time.sleep(8)
    trial.look()


def startup_probe_budget(trial):
    """The server needs 33 seconds, and the probe allows 2 x 30."""
    trial.pod(
        "trap exit TERM; sleep 33 & wait; exec serve http 8080",
        "startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 30, failureThreshold: 2}",
    )
    trial.see("ready", ready(trial.until(lambda pod: done(pod) or ready(pod))))


def readiness_flips(trial):
    trial.start(
        "touch /tmp/ok; IDLE",
        "readinessProbe: {exec: {command: [ls, /tmp/ok]}, periodSeconds: 2, "
        "timeoutSeconds: 9, successThreshold: 2}",
    )
    trial.until(ready)
    trial.exec("rm /tmp/ok")
    trial.look(pod=trial.until(condition("Ready", "False")))


def probe_http_statuses(trial):
    paths = ("101", "199", "204", "300/500", "302/200", "302/500", "304/500", "308/404", "400")
    trial.probe(
        {"s" + path.replace("/", "-"): f"httpGet: {{port: 8080, path: /{path}}}" for path in paths}
    )


def probe_http_redirects(trial):
    paths = {"nine": "302/" * 9, "ten": "302/" * 10, "away": "away", "nowhere": "nowhere"}
    trial.probe({name: f"httpGet: {{port: 8080, path: /{path}}}" for name, path in paths.items()})


def probe_http_framing(trial):
    names = ("conflict", "hints", "folded", "nocolon", "noreason", "cut", "huge", "gzip")
    trial.probe({name: f"httpGet: {{port: 8080, path: /{name}}}" for name in names})


def probe_http_request(trial):
    trial.probe(
        {
            "plain": "httpGet: {port: 8080, path: 'a/../b c//d?e=%2f&f=[1]#g'}",
            "escaped": "httpGet: {port: 8080, path: '/a%2fb:@'}",
            "headers": "httpGet: {port: 8080, path: /302/x, httpHeaders: [{name: host, value: h}, "
            "{name: accept, value: ''}, {name: x-b3-a1b, value: '1'}, "
            "{name: x-b3-a1b, value: ''}, {name: User-Agent, value: u}]}",
        }
    )
    trial.see("requests", trial.exec("sort -u /tmp/requests | sed 's/probe.1.../probe/'"))


def probe_http_warning(trial):
    trial.run(
        "exec serve http 8080",
        "readinessProbe: {httpGet: {port: 8080, path: /304}, initialDelaySeconds: 6, "
        "periodSeconds: 2, timeoutSeconds: 9}",
        until=ready,
    )


def probe_grpc(trial):
    trial.probe(
        {
            "good": "grpc: {port: 8080}",
            "bad": "grpc: {port: 8080, service: bad}",
            "shut": "grpc: {port: 9}",
        },
        "exec serve grpc 8080",
    )


def probe_exec_expands_references(trial):
    trial.start(
        container="env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}, {name: B}], "
        "readinessProbe: {exec: {command: [test, x$(A)$(B), '=', x]}, periodSeconds: 2, "
        "timeoutSeconds: 9}"
    )
    trial.see("ready", trial.within(15, ready))


def probe_exec_leaves_child(trial):
    trial.probe(
        {
            "holds": "exec: {command: [sh, -c, 'sleep 9 &']}",
            "lets-go": "exec: {command: [sh, -c, 'sleep 9 >&- 2>&- &']}",
        }
    )


def liveness_cannot_run(trial):
    probes = {
        "p": "exec: {command: [nothing]}",
        "q": "httpGet: {port: unnamed}",
        "r": "exec: {command: [/opt/no-shebang]}",
    }
    for name, probe in probes.items():
        trial.start(
            container=f"livenessProbe: {{{probe}, periodSeconds: 2, initialDelaySeconds: 6, "
            "timeoutSeconds: 9, failureThreshold: 1}",
            name=name,
        )
    time.sleep(15)
    trial.until(done, "r")
    for name in probes:
        trial.look(name)


def liveness_initial_delay(trial):
    """The delay ends between two periods."""
    time.sleep(30)  # A kubelet that is younger than the period begins to probe at a random time.
    trial.pod(
        "trap exit TERM; sleep 8 & wait; exec serve http 8080",
        "livenessProbe: {tcpSocket: {port: 8080}, initialDelaySeconds: 2, "
        "periodSeconds: 30, failureThreshold: 1}",
    )
    trial.see("killed", trial.within(35, done))


def liveness_exit_zero_on_failure(trial):
    trial.pod(
        container="livenessProbe: {tcpSocket: {port: 9}, initialDelaySeconds: 3, periodSeconds: 1}",
        spec="restartPolicy: OnFailure",
    )
    trial.see(
        "phase",
        trial.until(lambda pod: done(pod) or status(pod)["restartCount"])["status"]["phase"],
    )


def startup_probe_without_warning(trial):
    trial.run(
        "sleep 2; exec serve http 8080",
        "startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 25}",
        until=ready,
    )


def readiness_while_terminating(trial):
    trial.start(
        "touch /tmp/ok; trap 'rm /tmp/ok; sleep 12; exit 0' TERM; echo up; sleep 999 & wait",
        "readinessProbe: {exec: {command: [ls, /tmp/ok]}, periodSeconds: 1, "
        "initialDelaySeconds: 2, timeoutSeconds: 9}",
    )
    trial.until(ready)
    trial.stop()
    trial.see(
        "unready while running",
        any(
            "deletionTimestamp" in pod["metadata"] and running(pod) and (not ready(pod))
            for pod in trial.history()
        ),
    )


def startup_probe_kills(trial):
    trial.run(
        container="startupProbe: {exec: {command: ['false']}, periodSeconds: 2, timeoutSeconds: 9}"
    )


def liveness_spares_terminating_pod(trial):
    trial.start(
        "touch /ok; trap 'rm /ok; sleep 8; echo end; exit 0' TERM; echo up; sleep 999 & wait",
        "livenessProbe: {exec: {command: [ls, /ok]}, periodSeconds: 2, timeoutSeconds: 9}",
    )
    trial.stop()


def probe_server_on_ipv6(trial):
    trial.probe(
        {"web": "httpGet: {port: 8080}", "slow": "httpGet: {port: 8080, path: /slow}"},
        "exec serve http 8080 ::",
    )
