after_exit:
- {container: {}, given: {code: 0}, gives: Running app, init: Pending main, sidecar: Pending app, ephemeral: Running}
- {container: {}, spec: {restartPolicy: Always}, given: {code: 1}, gives: Pending app, main: Running app, ephemeral: Running}
- {container: {}, spec: {restartPolicy: OnFailure}, given: {code: 0}, gives: Succeeded, init: Pending main, sidecar: Pending app, ephemeral: Running}
- {container: {}, spec: {restartPolicy: OnFailure}, given: {code: 1}, gives: Pending app, main: Running app, ephemeral: Running}
- {container: {}, spec: &never {restartPolicy: Never}, given: {code: 0}, gives: Succeeded, init: Pending main, sidecar: Pending app, ephemeral: Running}
- {container: {}, spec: *never, given: {code: 1}, gives: Failed, sidecar: Pending app, ephemeral: Running}
- {container: *never, given: {code: 1}, gives: Failed}
- {container: {restartPolicy: OnFailure}, spec: *never, given: {code: 1}, gives: Running app, init: Pending app}
- {container: &in {restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}, given: {code: 1}, gives: Failed}
- {container: *in, given: {code: 42}, gives: Running app, init: Pending app}
- {container: {restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: NotIn, values: [42]}}]}, given: {code: 42}, gives: Failed}
- {container: {restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: NotIn}}]}, given: {code: 1}, gives: Running app, init: Pending app}

unmet:
- {roles: [main, sidecar, ephemeral], gives: {}}
- roles: [main, sidecar, ephemeral]
  given: {ready: false}
  gives: &unready {Ready: &app "ContainersNotReady/containers with unready status: [app]", ContainersReady: *app}
  ephemeral: {}
- {roles: [sidecar], given: {ready: false, started: false}, gives: *unready}
- roles: [init, sidecar]
  given: {main: false}
  gives: {Ready: &main "ContainersNotReady/containers with unready status: [main]", ContainersReady: *main}
  init: {Ready: *main, ContainersReady: *main, Initialized: "ContainersNotInitialized/containers with incomplete status: [app]"}
- roles: [sidecar]
  spec: {initContainers: [{name: o, image: o}]}
  given: {main: false, ready: false, started: false}
  gives:
    Ready: &both "ContainersNotReady/containers with unready status: [app main]"
    ContainersReady: *both
    Initialized: "ContainersNotInitialized/containers with incomplete status: [app o]"
- {spec: &gates {readinessGates: [{conditionType: a}, {conditionType: b}]}, given: {gates: [{type: a, status: "True"}, {type: b, status: "True"}]}, gives: {}}
- {spec: *gates, given: {ready: false}, gives: *unready}
- spec: *gates
  given: {gates: [{type: b, status: Unknown}]}
  gives:
    Ready: >-
      ReadinessGatesNotReady/corresponding condition of pod readiness gate "a" does not exist.,
      the status of pod readiness gate "b" is not "True", but Unknown

# The grace period, whether the container restarts, and the Event's message.
kills:
- {container: {}, gives: []}
- {container: {}, metadata: &deleted {deletionTimestamp: &time "2026-01-01T00:00:00Z"}, gives: [30, false, &stop Stopping container app]}
- {spec: {terminationGracePeriodSeconds: 0}, metadata: *deleted, gives: [1, false, *stop]}
- {spec: &seven {terminationGracePeriodSeconds: 7}, metadata: *deleted, gives: [7, false, *stop]}
- {spec: *seven, metadata: {deletionTimestamp: *time, deletionGracePeriodSeconds: 0}, gives: [1, false, *stop]}
- {spec: *seven, metadata: {deletionTimestamp: *time, deletionGracePeriodSeconds: 9}, gives: [9, false, *stop]}
- {spec: *seven, given: {gone: true}, gives: [2, false, *stop]}
- {spec: *seven, metadata: {annotations: {kubernetes.io/config.source: file}}, given: {gone: true}, gives: [7, false, *stop]}
- {container: {}, spec: *seven, given: {spec_hash: old}, gives: [7, true, "Container app definition changed, will be restarted"], init: [], ephemeral: []}
- {container: {startupProbe: *seven}, given: {failed: startup}, gives: [7, true, "Container app failed startup probe, will be restarted"]}
- container: {startupProbe: *seven}
  spec: *never
  given: {failed: liveness}
  gives: [30, false, Container app failed liveness probe]
  sidecar: [30, true, "Container app failed liveness probe, will be restarted"]

resized:
- {container: {resources: {}}, gives: [{}]}
- {container: {resources: &old {requests: {cpu: 100m, memory: 1Mi}, limits: {cpu: 1500m, memory: 2Mi}}}, given: *old, gives: [*old]}
- {container: {resources: &cpu {requests: {cpu: 200m, memory: 1Mi}, limits: {cpu: "2", memory: 2Mi}}}, given: *old, gives: &in_place [*old, PodResizeInProgress]}
- container: {resources: *cpu, resizePolicy: &for_memory [{resourceName: cpu, restartPolicy: NotRequired}, {resourceName: memory, restartPolicy: RestartContainer}]}
  given: *old
  gives: *in_place
- container: {resources: *cpu, resizePolicy: &for_cpu [{resourceName: cpu, restartPolicy: RestartContainer}]}
  given: *old
  gives: &restart [*old, PodResizeInProgress, Container app resize requires restart]
- {container: {resources: &memory {requests: {cpu: 100m, memory: 1Mi}, limits: {cpu: 1500m, memory: 3Mi}}, resizePolicy: *for_cpu}, given: *old, gives: *in_place}
- {container: {resources: *memory, resizePolicy: *for_memory}, given: *old, gives: *restart}
- {container: {resources: {requests: {cpu: "1"}, limits: {cpu: "2"}}}, given: {requests: {cpu: "1"}}, gives: [{requests: {cpu: "1"}}, PodResizeInProgress]}

last_words:
- {container: {}, given: {code: 1}, gives: [""]}
- {container: {terminationMessagePath: /m}, given: {code: 0, writes: bye}, gives: [/m, bye]}
- {container: {terminationMessagePath: /m, terminationMessagePolicy: File}, given: {code: 1}, gives: [/m, ""]}
- {container: &logs {terminationMessagePath: /m, terminationMessagePolicy: FallbackToLogsOnError}, given: {code: 1}, gives: [/m, logged]}
- {container: *logs, given: {code: 0}, gives: [/m, ""]}
- {container: *logs, given: {code: 1, writes: bye}, gives: [/m, bye]}

# Upstream's first probe is up to a period late. Ours succeeds at the earliest of these moments,
# and kills at the latest.
history:
- {spec: {activeDeadlineSeconds: 3}, gives: ready@1 stop(30)@3 DeadlineExceeded@3}
- {container: {readinessProbe: {exec: &r {command: [r]}}}, roles: [main], given: {seconds: 41, fails: [5, 35]}, gives: r@0 ready@1 r@10 r@20 r@30 unready@30 r@40 ready@40}
- container: {readinessProbe: {exec: *r, initialDelaySeconds: 3, periodSeconds: 2, successThreshold: 2, failureThreshold: 1}}
  given: {seconds: 12, fails: [6, 8]}
  gives: r@3 r@5 ready@5 r@7 unready@7 r@9 r@11 ready@11
- {container: {readinessProbe: {exec: *r}}, roles: [main], given: {takes: 2}, gives: r@0 r@2}
- {container: {readinessProbe: {exec: *r, timeoutSeconds: 3}}, roles: [main], given: {takes: 2}, gives: r@0 ready@2}
- {container: {env: [{name: A, value: x}, {name: B}], readinessProbe: {exec: {command: [r, $(A)$(B)]}}}, roles: [main], gives: r+x@0 ready@1}
- container: {livenessProbe: {exec: &l {command: [l]}, periodSeconds: 2, failureThreshold: 2, terminationGracePeriodSeconds: 7}}
  given: {seconds: 9, fails: [3, 7]}
  gives: ready@1 l@2 l@4 l@6 stop(7)@6 unready@6 ready@7
- container: {startupProbe: &s {exec: {command: [s]}, periodSeconds: 2}, livenessProbe: {exec: *l, periodSeconds: 3}, readinessProbe: {exec: *r}}
  given: {seconds: 8, fails: [0, 3]}
  gives: s@0 s@2 s@4 r@4 ready@4 l@7
  sidecar: s@0 s@2 s@4 r@4 ready@5 l@7
- {container: {startupProbe: *s}, given: {seconds: 9, fails: [0, 99]}, gives: s@0 s@2 s@4 s@6 stop(30)@6}
- {container: {lifecycle: {postStart: {sleep: {seconds: 2}}}, readinessProbe: {exec: *r}}, gives: r@2 ready@3}
- {container: {lifecycle: {postStart: {exec: {command: [post]}}, preStop: &pre {exec: {command: [pre]}}}}, given: {fails: [0, 99]}, gives: post@0 pre@0 stop(30)@0}
- {container: {lifecycle: {preStop: *pre}}, given: {delete: true, takes: 3.05}, gives: pre@0 stop(27)@3}
- {container: {lifecycle: {preStop: {sleep: {seconds: 0}}}}, roles: [main], given: {delete: true}, gives: stop(30)@0}
- container: {lifecycle: {preStop: {sleep: {seconds: 7}}}, livenessProbe: {exec: *l, periodSeconds: 2}, readinessProbe: {exec: *r, periodSeconds: 4}}
  spec: *seven
  given: {delete: true, seconds: 13}
  gives: r@0 r@4 stop(2)@7

calls:
- container: {readinessProbe: {httpGet: {port: 8080}}}
  gives: [true, GET / HTTP, &host "Host: 127.0.0.1:8080", "User-Agent: kube-probe", "Accept: */*", "Connection: close"]
- container:
    ports: &ports [{containerPort: 1}, {name: web, containerPort: 8080}]
    readinessProbe:
      httpGet: &get
        {port: web, host: 127.0.0.1, scheme: HTTP, path: "a b?c=d", httpHeaders: [{name: accept, value: ""}, {name: host, value: h}, {name: x-a, value: b}, {name: X-A, value: c}]}
  given: &elsewhere {address: 127.0.0.2}
  gives: [true, "GET /a%20b?c=d HTTP", "Host: h", "User-Agent: kube-probe", "X-A: b", "X-A: c", "Connection: close"]
- {container: {lifecycle: {preStop: {httpGet: {port: 8080}}}}, gives: [true, GET / HTTP, *host, "User-Agent: kube-lifecycle", "Accept: */*", "Accept-Encoding: gzip"]}
- container: {ports: *ports, lifecycle: {preStop: {httpGet: *get}}}
  given: *elsewhere
  gives: [true, "GET /a%20b?c=d HTTP", "Host: h", "User-Agent: kube-lifecycle", "X-A: b", "X-A: c", "Accept-Encoding: gzip"]
- {container: {lifecycle: {preStop: {httpGet: {port: web}}}}, gives: [false]}
- {container: {readinessProbe: &tcp {tcpSocket: {port: 8080}}}, gives: [true]}
- {container: {ports: *ports, readinessProbe: &tcp_host {tcpSocket: {port: web, host: 127.0.0.1}}}, given: *elsewhere, gives: [true]}
- {container: {readinessProbe: {tcpSocket: {port: "8080"}}}, gives: [true]}
- {container: {lifecycle: {preStop: *tcp}}, gives: [false]}
- {container: {ports: *ports, lifecycle: {preStop: *tcp_host}}, gives: [false]}

grpc_health:
- {container: {readinessProbe: {grpc: {port: 8080}}}, gives: [true, ""]}
- {container: {readinessProbe: {grpc: {port: 8080, service: ""}}}, gives: [true, ""]}
- {container: {readinessProbe: {grpc: {port: 8080, service: sick}}}, gives: [false, service unhealthy (responded with "NOT_SERVING")]}
