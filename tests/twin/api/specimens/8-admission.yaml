# What admission plugins act on. `namespaceLabels` and the objects under `beside` come first.

- kind: Pod
  namespaceLabels: {pod-security.kubernetes.io/enforce: restricted}
  metadata: {name: restricted}
  spec:
    schedulerName: nobody
    hostNetwork: false
    hostPID: false
    hostIPC: false
    hostUsers: true
    os: {name: linux}
    securityContext:
      runAsNonRoot: true
      seccompProfile: {type: RuntimeDefault}
      appArmorProfile: {type: RuntimeDefault}
      seLinuxOptions: {type: container_t}
      sysctls: [{name: net.ipv4.tcp_syncookies, value: "1"}]
    volumes: [{name: a, emptyDir: {}}]
    containers:
      - name: main
        image: web:1
        ports: [{containerPort: 80}]
        livenessProbe: {httpGet: {port: 80}}
        lifecycle: {preStop: {tcpSocket: {port: 80}}}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {add: [NET_BIND_SERVICE], drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
          seLinuxOptions: {type: container_init_t}
- kind: DaemonSet
  namespaceLabels: {pod-security.kubernetes.io/warn: baseline}
  metadata: {name: privileged}
  spec:
    selector: *selector
    template:
      metadata:
        labels: *web
        annotations: {container.apparmor.security.beta.kubernetes.io/main: unconfined}
      spec:
        hostPID: true
        securityContext: {sysctls: [{name: kernel.msgmax, value: "1"}], seccompProfile: {type: Unconfined}}
        volumes: [{name: a, hostPath: {path: /srv}}]
        initContainers: [{name: init, image: web, securityContext: {capabilities: {add: [CHOWN, SYS_TIME]}}}]
        containers:
          - name: main
            image: web:1
            ports: [{containerPort: 80, hostPort: 80}]
            volumeMounts: [{name: a, mountPath: /a, mountPropagation: Bidirectional}]
            securityContext: {privileged: true, seLinuxOptions: {role: a}}
- kind: Pod
  beside:
    - kind: LimitRange
      metadata: {name: limits}
      spec:
        limits:
          - type: Container
            min: {cpu: 100m}
            max: {cpu: "2"}
            default: {memory: 1Gi}
            defaultRequest: {cpu: 500m}
            maxLimitRequestRatio: {cpu: "4"}
          - {type: Pod, min: {memory: 1Mi}, max: {memory: 2Gi}}
  metadata: {name: limited}
  spec:
    schedulerName: nobody
    initContainers: [{name: side, image: web, restartPolicy: Always}]
    containers: &sized
      - {name: main, image: web, resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {cpu: "1", memory: 1Gi}}}
- kind: PersistentVolumeClaim
  beside:
    - kind: LimitRange
      metadata: {name: limits}
      spec: {limits: [{type: PersistentVolumeClaim, min: {storage: 1Mi}, max: {storage: 2Gi}}]}
    - {kind: StorageClass, metadata: {name: growing}, provisioner: example.com/disks, allowVolumeExpansion: true}
  metadata: {name: limited}
  spec: {<<: *claim, storageClassName: growing, volumeName: a}
  status: {phase: Bound, capacity: {storage: 1Gi}}
- kind: Pod
  beside:
    - {kind: PriorityClass, metadata: {name: patient}, value: 2, preemptionPolicy: Never}
    - kind: RuntimeClass
      metadata: {name: heavy}
      handler: kata
      overhead: {podFixed: {cpu: "3"}}
      scheduling: {nodeSelector: {disk: fast}, tolerations: [{key: other, operator: Exists}]}
  metadata: {name: classified}
  spec:
    schedulerName: nobody
    priorityClassName: patient
    priority: 2
    runtimeClassName: heavy
    overhead: {cpu: "3"}
    nodeSelector: {disk: fast}
    tolerations: [{key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute}]
    containers: *sized
- kind: PodTemplate
  metadata: {name: warned}
  template:
    metadata:
      annotations:
        scheduler.alpha.kubernetes.io/critical-pod: ""
        container.seccomp.security.alpha.kubernetes.io/main: localhost/a
    spec:
      nodeSelector: {beta.kubernetes.io/os: linux}
      imagePullSecrets: [{name: a}, {name: a}]
      hostAliases: [{ip: 192.0.2.1, hostnames: [a]}, {ip: 192.0.2.1, hostnames: [b]}]
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: failure-domain.beta.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
      volumes:
        - {name: a, configMap: {name: a, items: [{key: a, path: other}, {key: b, path: other/b}]}}
        - {name: b, projected: {sources: [{secret: {name: a, items: [{key: a, path: a/b}]}}, {serviceAccountToken: {path: a}}]}}
        - {name: c, glusterfs: {endpoints: a, path: a}}
        - {name: d, flocker: {datasetName: a}}
        - {name: e, quobyte: {registry: "a:1", volume: a}}
        - {name: f, scaleIO: {gateway: a, system: a, volumeName: a, secretRef: {name: a}}}
        - {name: g, storageos: {volumeName: a}}
        - {name: h, portworxVolume: {volumeID: a}}
        - {name: i, vsphereVolume: {volumePath: a}}
        - {name: j, photonPersistentDisk: {pdID: a}}
      containers:
        - name: main
          image: web
          env: [{name: A, value: a}, {name: A, value: b}]
          ports: [{name: a, containerPort: 80}]
          resources: {requests: {memory: 100m}}
          securityContext: {seccompProfile: {type: Localhost, localhostProfile: a}}
        - {name: second, image: web, ports: [{name: a, containerPort: 80, hostPort: 80}]}
