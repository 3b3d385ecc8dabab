- kind: Pod
  metadata:
    name: containers
    annotations: {controller.kubernetes.io/pod-deletion-cost: "5"}
  spec:
    schedulerName: nobody
    nodeName: somewhere
    restartPolicy: OnFailure
    activeDeadlineSeconds: 60
    terminationGracePeriodSeconds: 20
    initContainers:
      - {name: init, image: "web:1"}
      - {name: side, image: web, restartPolicy: Always, startupProbe: {grpc: {port: 90, service: a}}}
    containers:
      - name: main
        image: web:1
        imagePullPolicy: Never
        command: [run]
        args: [--fast]
        workingDir: /srv
        terminationMessagePath: /tmp/end
        ports:
          - {name: http, containerPort: 80, hostPort: 8080, hostIP: 192.0.2.1, protocol: TCP}
          - {containerPort: 53, protocol: UDP}
        resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]
        resources:
          requests: {cpu: 100m, memory: 64Mi, example.com/gpu: "1"}
          limits: {cpu: "1", ephemeral-storage: 1Gi, example.com/gpu: "1", hugepages-2Mi: 4Mi}
        livenessProbe:
          httpGet: {path: /live, port: http, scheme: HTTPS, httpHeaders: [{name: X-A, value: b}]}
          initialDelaySeconds: 5
          periodSeconds: 5
          timeoutSeconds: 3
          successThreshold: 1
          failureThreshold: 5
          terminationGracePeriodSeconds: 5
        readinessProbe: {tcpSocket: {port: 80}}
        startupProbe: {exec: {command: [check]}}
        lifecycle: {postStart: {httpGet: {port: 80}}, preStop: {sleep: {seconds: 5}}}
  status:
    phase: Running
    conditions: *conditions
    hostIP: 192.0.2.1
    hostIPs: [{ip: 192.0.2.1}]
    podIP: 192.0.2.2
    podIPs: [{ip: 192.0.2.2}]
    startTime: *time
    initContainerStatuses:
      - {name: init, image: web, imageID: a, ready: true, restartCount: 0, state: {terminated: {exitCode: 0}}}
    containerStatuses:
      - {name: main, image: web, imageID: a, ready: true, restartCount: 1, state: {running: {startedAt: *time}}}
- kind: Pod
  metadata: {name: environment}
  spec:
    schedulerName: nobody
    serviceAccountName: web
    imagePullSecrets: [{name: registry}]
    hostname: web
    subdomain: all
    hostAliases: [{ip: 192.0.2.1, hostnames: [db.example.com]}]
    dnsPolicy: None
    dnsConfig: {nameservers: [192.0.2.53], searches: [example.com], options: [{name: ndots, value: "2"}]}
    readinessGates: [{conditionType: example.com/ready}]
    resources: {requests: {cpu: "1"}, limits: {memory: 1Gi}}
    resourceClaims: [{name: gpu, resourceClaimName: gpu}, {name: nic, resourceClaimTemplateName: nic}]
    containers:
      - name: main
        image: web:1
        resources: {claims: [{name: gpu, request: first}]}
        envFrom: [{prefix: A_, configMapRef: {name: web}}, {secretRef: {name: web, optional: true}}]
        env:
          - {name: A, value: text}
          - {name: B, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}}
          - {name: C, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}
          - {name: D, valueFrom: {configMapKeyRef: {name: web, key: key}}}
          - {name: E, valueFrom: {secretKeyRef: {name: web, key: key}}}
- kind: Pod
  metadata: {name: security}
  spec:
    schedulerName: nobody
    os: {name: linux}
    hostNetwork: true
    shareProcessNamespace: true
    securityContext:
      runAsUser: 1000
      runAsGroup: 1000
      runAsNonRoot: true
      fsGroup: 1000
      fsGroupChangePolicy: OnRootMismatch
      supplementalGroups: [5]
      sysctls: [{name: kernel.shm_rmid_forced, value: "1"}]
      seccompProfile: {type: RuntimeDefault}
      seLinuxOptions: {level: s0}
    containers:
      - name: main
        image: web:1
        ports: [{containerPort: 80}]
        securityContext:
          runAsUser: 1000
          allowPrivilegeEscalation: false
          capabilities: {add: [NET_ADMIN], drop: [ALL]}
          seccompProfile: {type: Localhost, localhostProfile: web.json}
          appArmorProfile: {type: Localhost, localhostProfile: web}
- kind: Pod
  metadata: {name: placement, labels: {app: web, track: one}}
  spec:
    schedulerName: nobody
    containers: &containers [{name: main, image: "web:1"}]
    schedulingGates: [{name: example.com/queue}]
    nodeSelector: {disk: fast}
    tolerations:
      - {key: dedicated, operator: Equal, value: web, effect: NoSchedule}
      - {key: gone, operator: Exists, effect: NoExecute, tolerationSeconds: 5}
    topologySpreadConstraints:
      - maxSkew: 1
        minDomains: 3
        topologyKey: zone
        whenUnsatisfiable: DoNotSchedule
        labelSelector: &selector {matchLabels: *web}
        matchLabelKeys: [track]
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution: &nodes
          nodeSelectorTerms:
            - matchExpressions: [{key: zone, operator: In, values: [a]}]
              matchFields: [{key: metadata.name, operator: NotIn, values: [a]}]
        preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 5, preference: {matchExpressions: [{key: cores, operator: Gt, values: ["4"]}]}}
      podAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: zone
            namespaces: [db]
            mismatchLabelKeys: [track]
            labelSelector: &expressions
              matchExpressions: [{key: app, operator: In, values: [web]}]
      podAntiAffinity:
        preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 5, podAffinityTerm: {topologyKey: host, namespaceSelector: {matchLabels: {a: b}}}}
- kind: Pod
  metadata: {name: volumes}
  spec:
    schedulerName: nobody
    containers:
      - name: main
        image: web:1
        volumeDevices: [{name: claim, devicePath: /dev/data}]
        volumeMounts:
          - {name: scratch, mountPath: /tmp, subPath: one, mountPropagation: HostToContainer}
          - {name: host, mountPath: /host, subPathExpr: $(A), readOnly: true, recursiveReadOnly: Enabled}
    volumes:
      - {name: scratch, emptyDir: {medium: Memory, sizeLimit: 1Gi}}
      - {name: host, hostPath: {path: /srv, type: Directory}}
      - {name: claim, persistentVolumeClaim: {claimName: data}}
      - {name: nfs, nfs: {server: files.example.com, path: /share}}
      - {name: csi, csi: {driver: a.example.com, volumeAttributes: {a: b}, nodePublishSecretRef: {name: a}}}
      - name: ephemeral
        ephemeral:
          volumeClaimTemplate:
            metadata: {labels: {tier: db}}
            spec: &claim {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
- kind: Pod
  metadata: {name: files}
  spec:
    schedulerName: nobody
    serviceAccountName: web
    containers: *containers
    volumes:
      - {name: map, configMap: {name: web, defaultMode: 256, items: [{key: a, path: a, mode: 256}]}}
      - {name: secret, secret: {secretName: web, defaultMode: 256, items: [{key: b, path: b}]}}
      - name: downward
        downwardAPI:
          items:
            - {path: labels, fieldRef: {fieldPath: metadata.labels}}
            - {path: cpu, resourceFieldRef: {containerName: main, resource: limits.cpu}}
      - name: projected
        projected:
          sources:
            - serviceAccountToken: {path: token, audience: web, expirationSeconds: 900}
            - configMap: {name: web, items: [{key: c, path: other}]}
            - secret: {name: web, items: [{key: d, path: d}]}
            - downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}
- kind: Pod
  metadata: {name: windows}
  spec:
    schedulerName: nobody
    os: {name: windows}
    hostNetwork: true
    securityContext: {windowsOptions: {hostProcess: true, runAsUserName: web, gmsaCredentialSpecName: a}}
    containers: [{name: main, image: "web:1", securityContext: {runAsNonRoot: true}}]
- kind: Pod
  metadata:
    name: annotated
    annotations:
      container.apparmor.security.beta.kubernetes.io/main: localhost/web
      seccomp.security.alpha.kubernetes.io/pod: runtime/default
      scheduler.alpha.kubernetes.io/tolerations: '[{"operator": "Exists"}]'
  spec:
    schedulerName: nobody
    priorityClassName: system-node-critical
    resourceClaims: [{name: gpu, resourceClaimTemplateName: gpu}]
    initContainers:
      - name: side
        image: web:1
        restartPolicy: Always
        ports: [{containerPort: 80, hostPort: 80}]
        lifecycle: {preStop: {tcpSocket: {port: 80}}}
    containers:
      - name: main
        image: web:1
        resources: {requests: {cpu: "1"}}
        securityContext: {privileged: true, seLinuxOptions: {user: a}}
        env: [{name: A, valueFrom: {fieldRef: {fieldPath: "metadata.labels['app']"}}}]
  status:
    nominatedNodeName: a
    resourceClaimStatuses: [{name: gpu, resourceClaimName: gpu}]
    containerStatuses:
      - name: main
        user: {linux: {uid: 1, gid: 1}}
        resources: {requests: {cpu: "1"}}
        volumeMounts: [{name: a, mountPath: /a}]
        state: {waiting: {reason: Pulling}}
- kind: Pod
  metadata: {name: changing}
  spec:
    schedulerName: nobody
    initContainers:
      - {name: init, image: web, resources: {requests: {cpu: "1"}}}
      - {name: side, image: web, restartPolicy: Always, resources: {requests: {cpu: "2"}}}
    containers:
      - name: main
        image: web
        resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]
        resources: {requests: {cpu: "1"}, limits: {memory: 1Gi, ephemeral-storage: 1Gi}}
  subresources:
    resize: {}
    ephemeralcontainers: {spec: {ephemeralContainers: [{name: debug, image: web}]}}
- kind: PodTemplate
  metadata: {name: disks}
  template:
    spec:
      containers: *containers
      overhead: {cpu: 100m}
      runtimeClassName: a
      volumes:
        - {name: a, iscsi: &iscsi {targetPortal: a, iqn: "iqn.2001-04.com.example:a", lun: 1, secretRef: {name: a}}}
        - {name: b, fc: {targetWWNs: [a], lun: 1}}
        - {name: c, gitRepo: {repository: a, directory: a}}
        - {name: d, awsElasticBlockStore: {volumeID: a}}
        - {name: e, azureDisk: &azure {diskName: a, diskURI: "https://disk.invalid"}}
        - {name: f, azureFile: {secretName: a, shareName: a}}
        - {name: g, gcePersistentDisk: {pdName: a}}
        - {name: h, rbd: {monitors: [a], image: a}}
        - {name: i, flexVolume: {driver: a, options: {a: b}}}
        - {name: j, cephfs: {monitors: [a]}}
        - {name: k, cinder: {volumeID: a, secretRef: {name: a}}}
