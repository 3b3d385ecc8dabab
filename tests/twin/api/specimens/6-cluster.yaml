- kind: ResourceQuota
  metadata: {name: rich}
  spec: {hard: {requests.cpu: "2", services: "5", count/jobs.batch: "5"}}
  status: {hard: {services: "5"}, used: {services: "1"}}
- kind: ResourceQuota
  metadata: {name: scoped}
  spec:
    hard: {pods: "5", cpu: "1"}
    scopes: [NotTerminating, NotBestEffort]
    scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [high]}]}
- kind: LimitRange
  metadata: {name: rich}
  spec:
    limits:
      - type: Container
        min: {cpu: 100m}
        max: {cpu: "2"}
        default: {cpu: "1"}
        defaultRequest: {cpu: 500m}
        maxLimitRequestRatio: {cpu: "4"}
      - {type: Pod, max: {memory: 1Gi}}
      - {type: PersistentVolumeClaim, min: {storage: 1Gi}}
- kind: Node
  metadata: {name: rich}
  spec:
    podCIDR: 192.0.2.0/24
    podCIDRs: [192.0.2.0/24]
    providerID: cloud://one
    taints: [{key: dedicated, value: web, effect: NoSchedule}]
  status:
    capacity: {cpu: "4", pods: "10"}
    addresses: [{type: InternalIP, address: 127.0.0.1}]
    conditions: *conditions
- {kind: PriorityClass, metadata: {name: rich}, value: 1000, preemptionPolicy: Never}
- kind: RuntimeClass
  metadata: {name: rich}
  handler: runc
  overhead: {podFixed: {cpu: 100m}}
  scheduling: {nodeSelector: {disk: fast}, tolerations: [{key: dedicated, operator: Exists}]}
- kind: Lease
  metadata: {name: rich}
  spec: {holderIdentity: one, leaseDurationSeconds: 15, renewTime: &instant "2010-01-01T00:00:00.000000Z"}
- kind: Event
  metadata: {name: old}
  involvedObject: {kind: Pod, namespace: event-old, name: one}
  type: Normal
  reason: Started
  source: {component: web}
  count: 1
  firstTimestamp: *time
- kind: Event
  metadata: {name: new}
  involvedObject: {kind: Pod, namespace: event-new, name: one}
  reason: Started
  action: Start
  eventTime: *instant
  reportingComponent: example.com/web
  reportingInstance: one
  series: {count: 3, lastObservedTime: *instant}
- kind: ResourceClaim
  metadata: {name: rich}
  spec:
    devices:
      requests:
        - {name: one, exactly: {deviceClassName: gpu, count: 3, selectors: [{cel: {expression: "true"}}]}}
        - {name: two, firstAvailable: [{name: all, deviceClassName: gpu, allocationMode: All}]}
      constraints: [{requests: [one], matchAttribute: example.com/bus}]
      config: [{opaque: {driver: gpu.example.com, parameters: {a: b}}}]
- kind: ResourceClaim
  metadata: {name: allocated}
  spec: &devices {devices: {requests: [{name: one, exactly: {deviceClassName: gpu}}]}}
  status:
    reservedFor: [{resource: pods, name: a, uid: a}]
    allocation: {devices: {results: [{request: one, driver: a.example.com, pool: a, device: a}]}}
    devices:
      - {driver: a.example.com, pool: a, device: a, conditions: *conditions, networkData: {ips: [192.0.2.1/24]}}
- {kind: ResourceClaimTemplate, metadata: {name: rich}, spec: {metadata: {labels: *web}, spec: *devices}}
- kind: DeviceClass
  metadata: {name: rich}
  spec: {selectors: [{cel: {expression: "true"}}], config: [{opaque: {driver: a.example.com, parameters: {a: b}}}]}
- kind: ResourceSlice
  metadata: {name: rich}
  spec:
    driver: a.example.com
    pool: {name: a, generation: 1, resourceSliceCount: 1}
    nodeSelector: *nodes
    devices:
      - name: a
        attributes: {model: {string: a}, driver: {version: 1.0.0}}
        capacity: {memory: {value: 1Gi}}
- kind: ResourceSlice
  metadata: {name: local}
  spec: {driver: a.example.com, pool: {name: b, resourceSliceCount: 1}, nodeName: a}
- kind: Event
  apiVersion: events.k8s.io/v1
  metadata: {name: grouped}
  regarding: {kind: Pod, namespace: event-grouped, name: one}
  type: Normal
  reason: Started
  action: Start
  note: text
  eventTime: *instant
  reportingController: example.com/web
  reportingInstance: one
  series: {count: 3, lastObservedTime: *instant}
- kind: Node
  metadata: {name: bare, annotations: {scheduler.alpha.kubernetes.io/taints: "[]"}}
  spec: {unschedulable: true}
  status:
    allocatable: {example.com/gpu: "1"}
    nodeInfo: {swap: {capacity: 1}}
    images: [{names: [web]}]
    volumesAttached: [{name: a, devicePath: /a}]
- kind: CertificateSigningRequest
  metadata: {name: rich}
  spec:
    signerName: example.com/signer
    expirationSeconds: 900
    usages: [client auth]
    request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlHTE1EOENBUUF3RERFS01BZ0dBMVVFQXd3QllUQXFNQVVHQXl0bGNBTWhBT2treFhkd01DdURCaFRLNVZ1YgpQOFgweWo5U0d0czlqVHROMktha0tscjlvQUF3QlFZREsyVndBMEVBS2QyTjFCS0pDU2kvdjF1b0xpeDJ4cDdtCmJEL0ViUHVLVXpYVElONFlLd2FXWGZEbGpIUE1mMnJLemFrWHM0dW1OWHJZSlRNa25rTmRpRDRPaHNsV0NnPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
  status: {conditions: *conditions}
- kind: PriorityLevelConfiguration
  metadata: {name: rich}
  spec:
    type: Limited
    limited:
      nominalConcurrencyShares: 1
      lendablePercent: 5
      limitResponse: {type: Queue, queuing: {queues: 16, handSize: 4, queueLengthLimit: 5}}
  status: {conditions: *conditions}
- {kind: PriorityLevelConfiguration, metadata: {name: bare}, spec: {type: Limited, limited: {limitResponse: {type: Reject}}}}
- kind: FlowSchema
  metadata: {name: rich}
  spec:
    priorityLevelConfiguration: {name: catch-all}
    matchingPrecedence: 500
    distinguisherMethod: {type: ByUser}
    rules:
      - subjects:
          - {kind: User, user: {name: a}}
          - {kind: Group, group: {name: a}}
          - {kind: ServiceAccount, serviceAccount: {namespace: a, name: a}}
        resourceRules: [{verbs: [get], apiGroups: [apps], resources: [nothings], namespaces: [a]}]
        nonResourceRules: [{verbs: [get], nonResourceURLs: [/a]}]
