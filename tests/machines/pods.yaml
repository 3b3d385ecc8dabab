# What a kubelet does for a pod, whatever its runtime. Each pod has `restartPolicy: Never` and one
# container that runs `script`; `prints` is its log, `status` and `says` are how it terminated.
own-name:
  script: grep "$(hostname)" /etc/hosts | grep -c "^$POD_IP"
  prints: "1"
aliases:
  pod: {hostAliases: [{ip: 127.0.0.9, hostnames: [db.local]}]}
  script: grep db.local /etc/hosts | cut -f1
  prints: 127.0.0.9
fqdn:
  pod: {subdomain: all, setHostnameAsFQDN: true}
  script: hostname
  prints: fqdn.all.default.svc.cluster.local
resolver:
  pod: {dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.1]}}
  script: cat /etc/resolv.conf
  prints: nameserver 192.0.2.1
message:
  script: echo why >/dev/termination-log; exit 3
  status: {exitCode: 3, message: "why\n"}
message-from-log:
  container: {terminationMessagePolicy: FallbackToLogsOnError}
  script: echo last words; exit 1
  status: {message: "last words\n"}
missing-command:
  container: {command: [nothing-like-it]}
  status: {exitCode: 128, reason: StartError}
  says: 'exec: "nothing-like-it": executable file not found in $PATH'
restart-rule:
  pod: {volumes: [{name: v, emptyDir: {}}]}
  container:
    restartPolicy: Never
    restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]
    volumeMounts: [{name: v, mountPath: /v}]
  script: mkdir /v/once && exit 42; exit 7
  status: {exitCode: 7, restartCount: 1}
memory:
  pod: {volumes: [{name: v, emptyDir: {medium: Memory}}]}
  container: {volumeMounts: [{name: v, mountPath: /v}]}
  script: echo $(stat -f -c %T /v) $(stat -c %a /v)
  prints: tmpfs 1777
out-of-memory:
  needs: root
  container: {resources: {limits: {memory: 32Mi}}}
  script: sleep 1; exec dd if=/dev/zero of=/dev/null bs=200M count=1
  status: {exitCode: 137, reason: OOMKilled}
stop-signal:
  needs: podling  # or a newer containerd than Debian's
  pod: {os: {name: linux}}
  container:
    lifecycle: {stopSignal: SIGUSR1}
    livenessProbe: {exec: {command: [test, "!", -e, /tmp/trapped]}, periodSeconds: 1, timeoutSeconds: 30}
  script: trap 'exit 10' USR1; touch /tmp/trapped; sleep 600 & wait
  status: {exitCode: 10, stopSignal: SIGUSR1}
unused-volume:
  pod: {volumes: [{name: v, secret: {secretName: absent}}]}
  status: {exitCode: 0}
nested-volumes:
  pod:
    volumes:
    - {name: outer, downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}}
    - {name: inner, emptyDir: {}}
  container:
    volumeMounts:
    - {name: outer, mountPath: /v}
    - {name: outer, mountPath: /etc/name, subPath: name}
    - {name: inner, mountPath: /v/in, subPath: a/b}
  script: cp /etc/name /v/in/copy && ! touch /v/x 2>/dev/null && cat /v/in/copy
  prints: nested-volumes
fs-group:
  needs: root
  pod:
    securityContext: {runAsUser: 1000, fsGroup: 2000}
    volumes: [{name: v, emptyDir: {}}]
  container: {volumeMounts: [{name: v, mountPath: /v}]}
  script: cat /var/run/secrets/kubernetes.io/serviceaccount/token >/v/x && stat -c %u:%g /v/x
  prints: "1000:2000"
image-volume:
  needs: podling
  pod: {volumes: [{name: v, image: {reference: "test.local/busybox:1"}}]}
  container: {volumeMounts: [{name: v, mountPath: /v, subPath: www}]}
  script: cat /v/index.html
  prints: hello
sidecar:
  pod:
    terminationGracePeriodSeconds: 1
    initContainers:
    - name: server
      image: test.local/busybox:1
      restartPolicy: Always
      command: [httpd, -f, -p, "8080", -h, /www]
      startupProbe: {httpGet: {port: 8080}, periodSeconds: 1, failureThreshold: 100}
  script: wget -qO- http://127.0.0.1:8080
  prints: hello
hooks-and-liveness:
  container:
    lifecycle:
      postStart: {exec: {command: [touch, /tmp/started]}}
      preStop: {exec: {command: [touch, /tmp/stopping]}}
    livenessProbe: {exec: {command: [test, "!", -e, /tmp/trapped]}, periodSeconds: 1, timeoutSeconds: 30}
  script: trap 'echo /tmp/st*; exit' TERM; touch /tmp/trapped; sleep 600 & wait
  prints: /tmp/started /tmp/stopping
