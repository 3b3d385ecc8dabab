apiVersion: v1
kind: Namespace
metadata:
  name: service-broker
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: service-broker-operator
rules:
- apiGroups: [broker.example.com]
  resources:
  - serviceinstances
  - serviceinstances/status
  - servicebindings
  - servicebindings/status
  verbs: [get, list, watch, patch]
- apiGroups: [""] # It cannot read or change any Secret.
  resources: [secrets, events]
  verbs: [create]
- apiGroups: ["", apiextensions.k8s.io] # kopf looks for new namespaces and kinds.
  resources: [namespaces, customresourcedefinitions]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: service-broker-operator
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: service-broker-operator}
subjects:
- {kind: ServiceAccount, name: operator, namespace: service-broker}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: operator
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: operator}
  template:
    metadata:
      labels: {app: operator}
    spec:
      serviceAccountName: operator
      containers:
      - name: operator
        image: python
        command: [kopf, run, --standalone, --all-namespaces, /programs/broker_operator.py]
        envFrom:
        - secretRef: {name: broker}
        volumeMounts:
        - {name: programs, mountPath: /programs}
      volumes:
      - name: programs
        configMap: {name: programs}
