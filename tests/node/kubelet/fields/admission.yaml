reserves:
- {container: {}, gives: {}}
- {container: {resources: {requests: {cpu: "0"}, limits: {cpu: "1", memory: 1Ki}}}, gives: {memory: 1024}}
- {container: &one {resources: {requests: {cpu: "1"}}}, spec: {containers: [&two {name: o, image: o, resources: {requests: {cpu: "2"}}}]}, gives: {cpu: 3000}, init: {cpu: 2000}}
- {container: *one, spec: {initContainers: [*two]}, gives: {cpu: 2000}, sidecar: {cpu: 3000}}
- {container: *one, spec: {initContainers: [{name: o, image: o}]}, gives: {cpu: 1000}}
- {container: *one, spec: {initContainers: [{name: o, image: o, restartPolicy: Always, resources: {requests: {cpu: "2"}}}], containers: [*two]}, gives: {cpu: 5000}, init: {cpu: 4000}}
- {container: *one, spec: {resources: {requests: {cpu: "3"}}, overhead: {cpu: 5m}}, gives: {cpu: 3005}}
- {container: {ports: [{containerPort: 1}, {containerPort: 2, hostPort: 3}]}, gives: {0.0.0.0/TCP: 3}, init: {}}
- {container: {ports: [{containerPort: 2, hostPort: 3, hostIP: 192.0.2.1, protocol: UDP}]}, gives: {192.0.2.1/UDP: 3}, init: {}}
- {container: {ports: [{containerPort: 2, hostPort: 3}]}, spec: {initContainers: [*two]}, roles: [main], gives: {0.0.0.0/TCP: 3, cpu: 2000}}

rejection:
- {spec: {os: {name: linux}}, gives: ""}
- {spec: {os: {name: windows}}, gives: PodOSNotSupported/Failed to admit pod as the OS field doesn't match node OS}
- {spec: {priority: 0}, given: &memory {pressure: MemoryPressure}, gives: "Evicted/The node had condition: [MemoryPressure]. "}
- {container: *one, given: *memory, gives: ""}
- {spec: {tolerations: [{key: node.kubernetes.io/memory-pressure, operator: Exists, effect: NoSchedule}]}, given: *memory, gives: ""}
- {container: *one, given: {pressure: MemoryPressure DiskPressure}, gives: "Evicted/The node had condition: [MemoryPressure DiskPressure]. "}
- {spec: {priority: 1999999999}, given: &pids {pressure: PIDPressure}, gives: &no_pids "Evicted/The node had condition: [PIDPressure]. "}
- {spec: &critical {priority: 2000000000}, given: *pids, gives: ""}
- {metadata: {annotations: {kubernetes.io/config.source: file}}, given: *pids, gives: ""}
- {metadata: {annotations: {kubernetes.io/config.source: file}, resourceVersion: "1"}, given: *pids, gives: *no_pids}
- {spec: {tolerations: [{operator: Exists}]}, given: {taint: t}, gives: ""}
- {spec: {tolerations: [{key: t, value: v}]}, given: {taint: t}, gives: ""}
- {spec: {tolerations: [{key: t}]}, given: {taint: t}, gives: "TaintToleration/Predicate TaintToleration failed: node(s) had taints that the pod didn't tolerate"}
- {spec: {securityContext: &net {sysctls: [{name: net/ipv4/tcp_syncookies, value: "1"}]}, hostIPC: true}, gives: ""}
- {spec: {securityContext: *net, hostNetwork: true}, gives: 'forbidden sysctl: "net.ipv4.tcp_syncookies" not allowed with host net enabled'}
- {spec: {securityContext: &ipc {sysctls: [{name: kernel.msgmax, value: "1"}]}}, given: {unsafe: net.*}, gives: 'forbidden sysctl: "kernel.msgmax" not allowlisted'}
- {spec: {securityContext: *ipc, hostNetwork: true}, given: {unsafe: net.* kernel.msg*}, gives: ""}
- {spec: {securityContext: *ipc, hostIPC: true}, given: {unsafe: kernel.msgmax}, gives: 'forbidden sysctl: "kernel.msgmax" not allowed with host ipc enabled'}

# Usage is in MiB.
over_limit:
- {volume: {emptyDir: {}}, given: {own: 9, volume: 9}, gives: ""}
- {volume: {emptyDir: {sizeLimit: "0"}}, given: {volume: 9}, gives: ""}
- {volume: &small {emptyDir: {sizeLimit: 2Mi}}, given: {own: 9, volume: 2}, gives: ""}
- {volume: *small, given: {volume: 3}, gives: 'Usage of EmptyDir volume "v" exceeds the limit "2Mi". '}
- {volume: *small, spec: *critical, given: {volume: 3}, gives: ""}
- {container: &limited {resources: &storage {limits: {ephemeral-storage: 2Mi}}}, given: {own: 2}, gives: ""}
- {container: *limited, given: {own: 2, volume: 1}, gives: "Pod ephemeral local storage usage exceeds the total limit of containers 2Mi. "}
- container: *limited
  spec: {containers: [{name: o, image: o, resources: *storage}]}
  roles: [main, sidecar]
  given: {own: 3}
  gives: 'Container app exceeded its local ephemeral storage limit "2Mi". '

victim:
- {given: {uses: 49}, gives: ""}
- {spec: {priority: 0}, given: {uses: 51}, gives: "2Ki. Container app was using 51Mi, request is 0, has larger consumption of memory. "}
- {spec: {priority: 1}, given: {uses: 99}, gives: ""}
- {spec: {priority: -1}, given: {uses: 16, of: pids}, gives: "2048. "}
- {spec: {priority: -1}, given: {uses: 15, of: pids}, gives: ""}
- {spec: *critical, given: {uses: 99, other: 0}, gives: ""}
- {container: &modest {resources: {requests: {memory: 60Mi}}}, given: {uses: 99}, gives: ""}
- {container: *modest, spec: {priority: -1}, given: {uses: 60}, gives: ""}
- {container: *modest, given: {uses: 60, other: 0}, gives: "2Ki. "}
- {container: *modest, given: {uses: 111}, gives: "2Ki. Container app was using 111Mi, request is 60Mi, has larger consumption of memory. "}
- {container: *modest, given: {uses: 51, of: ephemeral-storage}, gives: "2Ki. Container app was using 51Mi, request is 0, has larger consumption of ephemeral-storage. "}
- {given: {uses: 51, of: inodes}, gives: "2048. "}
