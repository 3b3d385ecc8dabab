- kind: Deployment
  metadata: {name: rich}
  spec:
    replicas: 3
    minReadySeconds: 5
    progressDeadlineSeconds: 60
    revisionHistoryLimit: 3
    strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}}
    selector: *selector
    template:
      metadata: {labels: *web, annotations: {checksum: abc}}
      spec:
        serviceAccountName: web
        imagePullSecrets: [{name: registry}]
        tolerations: [{operator: Exists}]
        volumes: [{name: scratch, emptyDir: {}}]
        containers:
          - name: main
            image: web:1
            env: [{name: A, value: text}]
            ports: [{name: http, containerPort: 80}]
            resources: {limits: {cpu: "1"}}
            readinessProbe: {httpGet: {port: http}}
            volumeMounts: [{name: scratch, mountPath: /tmp}]
  status: &replicas
    {observedGeneration: 1, replicas: 3, readyReplicas: 2, availableReplicas: 1, conditions: *conditions}
- kind: ReplicaSet
  metadata: {name: rich}
  spec:
    replicas: 3
    selector: *expressions
    template: &template {metadata: {labels: *web}, spec: {containers: *containers}}
  status: *replicas
- kind: ReplicationController
  metadata: {name: rich}
  spec: {replicas: 3, selector: *web, template: *template}
  status: *replicas
- kind: StatefulSet
  metadata: {name: rich}
  spec:
    replicas: 3
    serviceName: web
    podManagementPolicy: Parallel
    ordinals: {start: 1}
    updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1}}
    persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
    volumeClaimTemplates: [{metadata: {name: data, labels: {tier: db}}, spec: *claim}]
    selector: *selector
    template:
      metadata: {labels: *web}
      spec: {containers: [{name: main, image: "db:1", volumeMounts: [{name: data, mountPath: /data}]}]}
  status: *replicas
- kind: DaemonSet
  metadata: {name: rich}
  spec:
    updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 10%}}
    selector: *selector
    template: *template
  status: {desiredNumberScheduled: 3, numberReady: 2, conditions: *conditions}
- {kind: ControllerRevision, metadata: {name: rich}, revision: 3, data: {spec: {a: b}}}
- kind: Job
  metadata: {name: indexed}
  spec:
    completionMode: Indexed
    completions: 5
    parallelism: 5
    backoffLimitPerIndex: 1
    maxFailedIndexes: 3
    activeDeadlineSeconds: 60
    ttlSecondsAfterFinished: 60
    successPolicy: {rules: [{succeededIndexes: "0-2", succeededCount: 1}]}
    podFailurePolicy:
      rules:
        - {action: FailIndex, onExitCodes: {containerName: main, operator: In, values: [3, 42]}}
        - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
    template: &once {spec: {restartPolicy: Never, containers: *containers}}
  status:
    startTime: *time
    active: 2
    ready: 1
    succeeded: 1
    failed: 1
    completedIndexes: "4"
    failedIndexes: "3"
    uncountedTerminatedPods: {succeeded: [one], failed: [other]}
- kind: Job
  metadata: {name: suspended}
  spec:
    suspend: true
    managedBy: example.com/queue
    manualSelector: true
    selector: *selector
    template:
      metadata: {labels: *web, annotations: {a: b}}
      spec:
        restartPolicy: OnFailure
        nodeSelector: {disk: fast}
        tolerations: [{operator: Exists}]
        containers: [{name: main, image: "web:2", resources: {requests: {cpu: "1"}}}]
- kind: Job
  metadata: {name: complete}
  spec: {backoffLimit: 3, template: *once}
  status:
    startTime: *time
    completionTime: *time
    succeeded: 1
    conditions: [{type: SuccessCriteriaMet, status: "True"}, {type: Complete, status: "True"}]
- kind: CronJob
  metadata: {name: rich}
  spec:
    schedule: "*/5 * * * *"
    timeZone: Europe/Paris
    concurrencyPolicy: Forbid
    startingDeadlineSeconds: 60
    successfulJobsHistoryLimit: 5
    jobTemplate: {metadata: {labels: *web}, spec: {template: *once}}
  status: {lastScheduleTime: *time, active: [{kind: Job, name: one}]}
- kind: PodDisruptionBudget
  metadata: {name: rich}
  spec: {minAvailable: 50%, selector: *expressions, unhealthyPodEvictionPolicy: AlwaysAllow}
  status: {disruptionsAllowed: 1, disruptedPods: {one: *time}, conditions: *conditions}
- kind: HorizontalPodAutoscaler
  metadata: {name: rich}
  spec:
    scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
    minReplicas: 3
    maxReplicas: 9
    behavior:
      scaleDown:
        stabilizationWindowSeconds: 60
        selectPolicy: Min
        policies: [{type: Percent, value: 10, periodSeconds: 60}]
    metrics:
      - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}
      - type: ContainerResource
        containerResource: {name: memory, container: main, target: &mean {type: AverageValue, averageValue: 1k}}
      - {type: Pods, pods: {metric: {name: hits, selector: *selector}, target: *mean}}
      - {type: External, external: {metric: {name: queue}, target: &total {type: Value, value: "5"}}}
      - type: Object
        object: {describedObject: {apiVersion: v1, kind: Service, name: web}, metric: {name: hits}, target: *total}
  status: {currentReplicas: 3, desiredReplicas: 4, conditions: *conditions}
- kind: HorizontalPodAutoscaler
  apiVersion: autoscaling/v1
  metadata: {name: first}
  spec:
    scaleTargetRef: {apiVersion: v1, kind: ReplicationController, name: web}
    maxReplicas: 3
    targetCPUUtilizationPercentage: 50
  status: {currentReplicas: 1, desiredReplicas: 2, currentCPUUtilizationPercentage: 5}
- {kind: PodDisruptionBudget, metadata: {name: most}, spec: {maxUnavailable: 1}}
- kind: Deployment
  metadata: {name: recreated}
  spec: {strategy: {type: Recreate}, paused: true, selector: *expressions, template: *template}
- kind: StatefulSet
  metadata: {name: manual}
  spec: {updateStrategy: {type: OnDelete}, selector: *expressions, template: *template}
- kind: DaemonSet
  metadata: {name: manual}
  spec: {updateStrategy: {type: OnDelete}, selector: *expressions, template: *template}
- kind: Job
  metadata: {name: queued}
  spec:
    suspend: true
    parallelism: 2
    template:
      spec:
        restartPolicy: Never
        containers: *containers
        affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: *nodes}}
  status: {conditions: [{type: Suspended, status: "True"}]}
- kind: Job
  metadata: {name: failed}
  spec: {template: *once}
  status:
    startTime: *time
    failed: 1
    conditions: [{type: FailureTarget, status: "True"}, {type: Failed, status: "True"}]
