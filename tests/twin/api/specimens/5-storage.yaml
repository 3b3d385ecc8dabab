- kind: StorageClass
  metadata: {name: rich}
  provisioner: example.com/disks
  parameters: {speed: fast}
  reclaimPolicy: Retain
  allowVolumeExpansion: true
  mountOptions: [ro]
  volumeBindingMode: WaitForFirstConsumer
  allowedTopologies: [{matchLabelExpressions: [{key: zone, values: [a]}]}]
- kind: PersistentVolumeClaim
  metadata: {name: bound}
  spec: {<<: *claim, storageClassName: rich, volumeName: one, volumeAttributesClassName: fast}
  status:
    phase: Bound
    accessModes: [ReadWriteOnce]
    capacity: {storage: 1Gi}
    allocatedResources: {storage: 1Gi}
    allocatedResourceStatuses: {storage: NodeResizePending}
    conditions: *conditions
- kind: PersistentVolumeClaim
  metadata: {name: clone}
  spec: {<<: *claim, selector: *selector, dataSource: {kind: PersistentVolumeClaim, name: bound}}
- kind: PersistentVolumeClaim
  metadata: {name: filled}
  spec: {<<: *claim, dataSourceRef: {apiGroup: example.com, kind: Backup, name: one}}
- kind: PersistentVolume
  metadata: {name: csi}
  spec:
    capacity: {storage: 1Gi}
    accessModes: [ReadWriteOnce, ReadOnlyMany]
    storageClassName: rich
    mountOptions: [ro]
    claimRef: {namespace: web, name: data}
    csi: {driver: a.example.com, volumeHandle: one, nodeStageSecretRef: {namespace: web, name: key}}
  status: {phase: Bound}
- kind: PersistentVolume
  metadata: {name: local}
  spec:
    capacity: {storage: 1Gi}
    accessModes: [ReadWriteOncePod]
    local: {path: /srv}
    nodeAffinity: {required: *nodes}
- kind: CSIDriver
  metadata: {name: a.example.com}
  spec:
    fsGroupPolicy: File
    volumeLifecycleModes: [Persistent, Ephemeral]
    tokenRequests: [{audience: web, expirationSeconds: 900}]
- kind: VolumeAttachment
  metadata: {name: rich}
  spec: {attacher: a.example.com, nodeName: a, source: {persistentVolumeName: csi}}
  status: {attached: true, attachmentMetadata: {a: b}, attachError: {message: text}}
- kind: VolumeAttachment
  metadata: {name: inline}
  spec:
    attacher: a.example.com
    nodeName: a
    source: {inlineVolumeSpec: {accessModes: [ReadWriteMany], csi: {driver: a, volumeHandle: a}}}
- kind: PersistentVolume
  metadata: {name: host}
  spec:
    <<: &volume {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany]}
    persistentVolumeReclaimPolicy: Recycle
    hostPath: {path: /srv}
- {kind: PersistentVolume, metadata: {name: iscsi}, spec: {<<: *volume, volumeMode: Block, iscsi: *iscsi}}
- {kind: PersistentVolume, metadata: {name: azure}, spec: {<<: *volume, azureDisk: *azure}}
- kind: PersistentVolumeClaim
  metadata: {name: annotated, annotations: {volume.beta.kubernetes.io/storage-class: other}}
  spec: {<<: *claim, dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: a}}
  status: {currentVolumeAttributesClassName: a, modifyVolumeStatus: {status: Pending}}
- kind: CSINode
  metadata: {name: rich}
  spec: {drivers: [{name: a.example.com, nodeID: a, topologyKeys: [zone], allocatable: {count: 3}}]}
- kind: CSIStorageCapacity
  metadata: {name: rich}
  storageClassName: a
  capacity: 1Gi
  maximumVolumeSize: 1Gi
  nodeTopology: *selector
- {kind: VolumeAttributesClass, metadata: {name: rich}, driverName: a.example.com, parameters: {a: b}}
