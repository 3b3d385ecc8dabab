# Valid objects, each in the preferred version of its kind unless it names another. They are really
# stored, so none may act on another: no scheduler takes the pods, and the webhooks match nothing.
# A `status`, and the merge patches under `subresources`, are written after the creation.

- kind: ConfigMap
  metadata:
    name: rich
    generateName: rich-
    labels: &web {app: web}
    annotations: {example.com/note: text}
    finalizers: [example.com/hold]
    ownerReferences:
      - {apiVersion: apps/v1, kind: Deployment, name: web, uid: one, controller: true}
      - {apiVersion: v1, kind: Secret, name: web, uid: two, blockOwnerDeletion: true}
  data: {app.conf: text}
  binaryData: {blob: AAEC}
- {kind: ConfigMap, metadata: {name: frozen}, immutable: true, data: {key: text}}
- {kind: Secret, metadata: {name: rich}, type: Opaque, data: {one: AAEC}, stringData: {two: text}}
- kind: Secret
  metadata: {name: tls}
  type: kubernetes.io/tls
  immutable: true
  data: {tls.crt: AAEC, tls.key: AAEC}
- kind: Secret
  metadata: {name: registry}
  type: kubernetes.io/dockerconfigjson
  stringData: {.dockerconfigjson: "{}"}
- {kind: Secret, metadata: {name: basic}, type: kubernetes.io/basic-auth, data: {username: AAEC}}
- {kind: Secret, metadata: {name: ssh}, type: kubernetes.io/ssh-auth, data: {ssh-privatekey: AAEC}}
- kind: Secret
  metadata: {name: token, annotations: {kubernetes.io/service-account.name: web}}
  type: kubernetes.io/service-account-token
- kind: ServiceAccount
  metadata: {name: rich}
  automountServiceAccountToken: false
  secrets: [{name: token}]
  imagePullSecrets: [{name: registry}]
- kind: Namespace
  metadata: {name: rich, labels: {pod-security.kubernetes.io/enforce: baseline}}
  spec: {finalizers: [example.com/hold]}
  status:
    conditions: &conditions
      - type: Ready
        status: "True"
        reason: Fine
        message: text
        lastTransitionTime: &time "2010-01-01T00:00:00Z"
- {kind: Secret, metadata: {name: docker}, type: kubernetes.io/dockercfg, data: {.dockercfg: e30=}}
