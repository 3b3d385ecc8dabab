# Fields that are on in Podling's own version, and need `GATES` of `recording.py` in the real one.

- kind: Pod
  gated: true
  metadata: {name: gated}
  spec:
    schedulerName: nobody
    os: {name: linux}
    hostnameOverride: web.example.com
    hostAliases: [{ip: 192.0.2.1, hostnames: [a]}]
    volumes: [{name: image, image: {reference: "data:1"}}, {name: scratch, emptyDir: {}}]
    containers:
      - name: main
        image: web:1
        restartPolicy: Never
        restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]
        lifecycle: {stopSignal: SIGUSR1}
        volumeMounts: [{name: image, mountPath: /data}]
        env: [{name: A, valueFrom: {fileKeyRef: {volumeName: scratch, path: a.env, key: A, optional: true}}}]
        resources: {limits: {example.com/gpu: "1"}}
  status:
    extendedResourceClaimStatus:
      resourceClaimName: a
      requestMappings: [{containerName: main, resourceName: example.com/gpu, requestName: a}]
    containerStatuses:
      - name: main
        state: {terminated: {exitCode: 1, finishedAt: *time}}
        allocatedResourcesStatus: [{name: example.com/gpu, resources: [{resourceID: a, health: Healthy}]}]
- kind: StatefulSet
  gated: true
  metadata: {name: gated}
  spec:
    updateStrategy: {rollingUpdate: {maxUnavailable: 50%}}
    selector: *selector
    template: *template
- kind: HorizontalPodAutoscaler
  gated: true
  metadata: {name: gated}
  spec:
    scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
    minReplicas: 0
    maxReplicas: 3
    behavior: {scaleUp: {tolerance: 50m}}
    metrics: [{type: External, external: {metric: {name: queue}, target: *mean}}]
  status:
    desiredReplicas: 1
    currentMetrics: [{type: External, external: {metric: {name: queue}, current: {averageValue: "5"}}}]
- {kind: CSIDriver, gated: true, metadata: {name: gated}, spec: {nodeAllocatableUpdatePeriodSeconds: 60}}
- {kind: DeviceClass, gated: true, metadata: {name: gated}, spec: {extendedResourceName: example.com/gpu}}
- kind: ResourceSlice
  gated: true
  metadata: {name: gated}
  spec:
    driver: a.example.com
    pool: {name: c, resourceSliceCount: 1}
    perDeviceNodeSelection: true
    devices:
      - name: a
        nodeName: a
        taints: [{key: example.com/broken, value: a, effect: NoSchedule, timeAdded: *time}]
        bindingConditions: [Attached]
        bindingFailureConditions: [Failed]
        allowMultipleAllocations: true
        capacity:
          memory: {value: "8", requestPolicy: {default: "2", validRange: {min: "2", max: "6", step: "2"}}}
          lanes: {value: "4", requestPolicy: {default: "1", validValues: ["1", "2"]}}
- kind: ResourceClaim
  gated: true
  metadata: {name: gated}
  spec:
    devices:
      requests:
        - name: one
          exactly:
            deviceClassName: gpu
            capacity: {requests: {memory: "2"}}
            tolerations: [{key: example.com/broken, value: a, effect: NoExecute, tolerationSeconds: 5}]
      constraints: [{distinctAttribute: example.com/bus}]
