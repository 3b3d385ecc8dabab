"""Init containers, sidecars, restarts and the end of a pod."""

import time

from tests.twin.nodes.states import condition, done, gone, ready, running, state, status, waiting


def init_fails(trial):
    trial.run("true", spec="initContainers: [{name: a, sh: exit 2}, {name: b, sh: echo}]")


def init_running(trial):
    trial.run(
        spec="initContainers: [{name: a, sh: trap exit TERM; sleep 999 & wait}]",
        until=state("running", "a"),
    )
    trial.stop(container="a")


def init_retried(trial):
    trial.pod(
        "true",
        spec="restartPolicy: OnFailure, volumes: [{name: v}], "
        "initContainers: [{name: a, sh: '! mkdir /v/x', mount: {/v: v}}]",
    )
    trial.see("restarts", status(trial.until(done), "a")["restartCount"])


def sidecars_stop_in_reverse(trial):
    def script(name):
        return (
            f"trap 'sleep 2; echo {name} >>/v/f; cat /v/f; exit 0' TERM; echo up; sleep 999 & wait"
        )

    sidecars = [
        {"name": name, "restartPolicy": "Always", "sh": script(name), "mount": {"/v": "v"}}
        for name in "ab"
    ]
    trial.start(
        script("c"), "mount: {/v: v}", f"volumes: [{{name: v}}], initContainers: {sidecars}"
    )
    trial.stop(container="a")


def sidecar_restarts(trial):
    trial.start(
        spec="volumes: [{name: v}], initContainers: [{name: s, restartPolicy: Always, "
        "sh: mkdir /v/x && sleep 9 && exit; IDLE, mount: {/v: v}}]"
    )
    trial.look(
        pod=trial.until(lambda pod: state("running", "s", 1)(pod) and ready(pod)), logs=False
    )


def restart_on_failure(trial):
    trial.run(
        "ls /mark /dev/shm; touch /mark /dev/shm/kept; mkdir /v/x && exit 4; IDLE",
        "mount: {/v: v}",
        "restartPolicy: OnFailure, volumes: [{name: v}]",
        until=lambda pod: state("running", restarts=1)(pod) and time.time() > pod["at"] + 3,
    )
    trial.see("previous", trial.logs(query="previous=true"))


def crash_loop(trial):
    trial.pod("echo boom; exit 1", spec="restartPolicy: Always")
    trial.see(
        "state",
        [
            trial.until(lambda pod: status(pod)["restartCount"] >= 2)["status"]["phase"],
            trial.within(100, waiting("CrashLoopBackOff")),
            trial.logs(),
        ],
    )


def crash_delays(trial):
    trial.pod(
        "date +%s >>/v/f; [ $(wc -l </v/f) = 3 ] && cat /v/f",
        "mount: {/v: v}",
        "restartPolicy: OnFailure, volumes: [{name: v}]",
    )
    trial.until(done)
    a, b, c = map(int, trial.logs().split())
    trial.see("#delays", [b - a, c - b])
    trial.see("the second restart waits 9 s", c - b >= 9)


def one_container_finished(trial):
    trial.run(spec="containers: [{name: d, sh: sleep 3}]", until=state("terminated", "d"))


def pid_one_ignores_term(trial):
    trial.start("echo up; exec sleep 999", spec="terminationGracePeriodSeconds: 6")
    trial.see("used its grace", trial.stop() > 5)


def term_reaches_only_pid_one(trial):
    trial.start(
        "(trap 'echo child' TERM; echo up; sleep 999 & wait); echo after",
        spec="terminationGracePeriodSeconds: 3",
    )
    trial.stop()


def force_deleted_pod_lingers(trial):
    mount, volume = ("mount: {/v: v}", "volumes: [{name: v, hostPath: {path: /mnt/host}}]")
    trial.start(
        "trap 'echo term >>/v/forced; sleep 8; echo 8 s later >>/v/forced' TERM; echo up; "
        "sleep 999 & wait",
        mount,
        volume,
    )
    trial.call("DELETE", "pods/p?gracePeriodSeconds=0")
    trial.run("sleep 16; cat /v/forced", mount, volume, name="q")


def grace_shortened(trial):
    trial.start("echo up; exec sleep 999", spec="terminationGracePeriodSeconds: 60")
    trial.call("DELETE", "pods/p")
    time.sleep(4)
    trial.see("ended early", trial.stop(query="gracePeriodSeconds=6") < 40)


def deadline(trial):
    trial.start()
    trial.patch("pods/p", "spec: {activeDeadlineSeconds: 1}")
    trial.until(done)
    time.sleep(5)
    trial.look()


def termination_message_from_log(trial):
    policy = "terminationMessagePolicy: FallbackToLogsOnError"
    trial.run("seq 100; exit 1", policy, f"containers: [{{name: d, sh: echo fine, {policy}}}]")


def ephemeral_container(trial):
    trial.start("touch /mine; echo up; exec sleep 999")
    trial.until(ready)
    debug = trial.container(
        {
            "name": "e",
            "targetContainerName": "c",
            "sh": "cat /proc/1/comm; ls /proc/1/root/mine; hostname; exit 3",
        }
    )
    trial.patch("pods/p/ephemeralcontainers", {"spec": {"ephemeralContainers": [debug]}})
    trial.look(pod=trial.until(state("terminated", "e")))


def status_fields(trial):
    trial.pod("sleep 4", "resources: {requests: {memory: 8Mi}}")
    trial.until(done)
    trial.within(60, condition("PodReadyToStartContainers", "False"))
    pod = trial.history()[-1]
    trial.see(
        "pod",
        [
            pod["status"].get(key)
            for key in ("podIP", "podIPs", "hostIPs", "startTime", "observedGeneration")
        ],
    )
    trial.see(
        "container",
        [
            status(pod)["image"],
            sorted(status(pod)["state"]["terminated"]),
            status(pod).get("allocatedResources"),
        ],
    )
    trial.see("sandbox stopped", condition("PodReadyToStartContainers", "False")(pod))
    trial.see(
        "~fields",
        [
            sorted(pod["status"]),
            sorted(status(pod)),
            status(pod)["imageID"],
            [each["type"] for each in pod["status"]["conditions"]],
        ],
    )


def evicted_through_api(trial):
    trial.start("trap 'exit 143' TERM; echo up; sleep 999 & wait", spec="restartPolicy: Always")
    trial.make("pods/p/eviction", "p", "apiVersion: policy/v1, kind: Eviction")
    trial.look(pod=trial.until(gone), logs=False)


def sidecar_pre_stop_runs_at_once(trial):
    trial.start(
        "trap 'sleep 8; ls /v; exit 0' TERM; echo up; sleep 999 & wait",
        "mount: {/v: v}",
        "volumes: [{name: v}], initContainers: [{name: s, restartPolicy: Always, sh: IDLE, "
        "mount: {/v: v}, lifecycle: {preStop: {exec: {command: [touch, /v/hooked]}}}}]",
    )
    trial.stop()


def sidecar_after_failed_init(trial):
    trial.run(
        "true",
        spec="initContainers: [{name: s, restartPolicy: Always, sh: IDLE}, "
        "{name: a, sh: sleep 2; exit 1}]",
        until=done,
    )


def grace_zero(trial):
    trial.start(
        "trap 'echo term; exit 0' TERM; echo up; sleep 999 & wait",
        "lifecycle: {preStop: {exec: {command: [sh, -c, echo pre >/proc/1/fd/1]}}}",
        "terminationGracePeriodSeconds: 0",
    )
    trial.stop()


def grace_of_one_second(trial):
    trial.start(
        "trap 'sleep 1.3; echo done; exit 0' TERM; echo up; sleep 999 & wait",
        spec="terminationGracePeriodSeconds: 1",
    )
    trial.stop()


def deleted_while_waiting(trial):
    trial.run("true", "envFrom: [{secretRef: {name: absent}}]")
    trial.stop()


def deleted_in_crash_loop(trial):
    trial.pod("exit 3", spec="restartPolicy: Always")
    trial.until(lambda pod: status(pod)["restartCount"] >= 2 and (not running(pod)))
    trial.call("DELETE", "pods/p")
    last = trial.until(gone)
    trial.see(
        "end",
        [last["status"]["phase"], list(status(last)["state"])],
    )


def deadline_during_init(trial):
    trial.pod(spec="initContainers: [{name: a, sh: IDLE}]")
    trial.until(state("running", "a"))
    trial.patch("pods/p", "spec: {activeDeadlineSeconds: 1}")
    trial.until(done)
    time.sleep(6)
    trial.look()


def sidecar_ends_with_job(trial):
    trial.run(
        "sleep 2",
        spec="terminationGracePeriodSeconds: 2, "
        "initContainers: [{name: s, restartPolicy: Always, sh: exec sleep 999}]",
        until=done,
    )


def sidecar_startup_holds_main(trial):
    trial.pod(
        spec="initContainers: [{name: s, restartPolicy: Always, sh: IDLE, "
        "startupProbe: {tcpSocket: {port: 9}, periodSeconds: 1, failureThreshold: 999}}]"
    )
    trial.event("Unhealthy")
    trial.look(pod=trial.until(state("running", "s")))


def termination_message_file(trial):
    trial.run(
        "seq 2000 >/dev/termination-log; stat -c '%a %u' /dev/termination-log",
        "tag: named",
        "containers: [{name: d, sh: echo bye >/new/f; exit 1, terminationMessagePath: /new/f}]",
    )


def init_containers_in_order(trial):
    trial.run(
        "cat /v/f",
        "mount: {/v: v}",
        "volumes: [{name: v}], initContainers: [{name: a, sh: echo a >>/v/f, "
        "mount: {/v: v}}, {name: b, sh: echo b >>/v/f, mount: {/v: v}}]",
    )


def init_cannot_start(trial):
    trial.run("true", spec="initContainers: [{name: a, command: [nothing]}]", until=done)


def deleted_while_init_waits(trial):
    trial.run("true", spec="initContainers: [{name: a, tag: absent, imagePullPolicy: Never}]")
    trial.stop()


def deleted_with_one_container_waiting(trial):
    trial.start(spec="containers: [{name: d, tag: absent, imagePullPolicy: Never}]")
    trial.stop()


def deadline_before_start(trial):
    trial.pod("true", "envFrom: [{secretRef: {name: absent}}]", "activeDeadlineSeconds: 15")
    trial.until(done)
    time.sleep(6)
    trial.look()


def finalizer_keeps_last_status(trial):
    trial.start(
        "trap 'exit 5' TERM; echo up; sleep 999 & wait",
        spec="restartPolicy: Always",
        meta="finalizers: [a.test/b]",
    )
    trial.call("DELETE", "pods/p")
    trial.until(done)
    time.sleep(8)
    trial.look(logs=False)


def sidecar_unready(trial):
    trial.start(
        spec="initContainers: [{name: s, restartPolicy: Always, sh: IDLE, "
        "readinessProbe: {tcpSocket: {port: 9}, periodSeconds: 1}}]"
    )
    trial.event("Unhealthy")
    trial.look()


def termination_message_of_last_run(trial):
    trial.pod(
        "cat /dev/termination-log; echo why >/dev/termination-log; mkdir /v/x && exit 0; IDLE",
        "mount: {/v: v}",
        "restartPolicy: Always, volumes: [{name: v}]",
    )
    trial.poll(lambda: "up" in trial.logs())
    trial.look(pod=trial.until(lambda pod: state("running", restarts=1)(pod) and ready(pod)))
