# Prometheus, and beside it the operator that tells it what to scrape. Both have read-only access.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: prometheus
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: prometheus
rules:
- apiGroups: [""]
  resources: [nodes, services, namespaces]
  verbs: [get, list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
- apiGroups: [monitoring.coreos.com]
  resources: [servicemonitors]
  verbs: [get, list, watch]
- apiGroups: [apiextensions.k8s.io] # kopf looks for new kinds
  resources: [customresourcedefinitions]
  verbs: [get, list, watch]
- apiGroups: [""] # the kubelets' metrics
  resources: [nodes/metrics]
  verbs: [get]
- nonResourceURLs: [/metrics] # the API servers'
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: prometheus
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: prometheus}
subjects:
- {kind: ServiceAccount, name: prometheus, namespace: monitoring}
---
apiVersion: v1
kind: Service
metadata:
  name: prometheus
spec:
  selector: {app: prometheus}
  ports:
  - {name: web, port: 9090}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: prometheus
spec:
  serviceName: prometheus
  selector:
    matchLabels: {app: prometheus}
  template:
    metadata:
      labels: {app: prometheus}
    spec:
      serviceAccountName: prometheus
      containers:
      - name: operator
        image: python
        command: [kopf, run, --quiet, --standalone, --all-namespaces, /config/monitor_operator.py]
        env:
        - {name: TARGETS, value: /targets}
        volumeMounts:
        - {name: config, mountPath: /config}
        - {name: targets, mountPath: /targets}
      - name: prometheus
        image: busybox  # Without a tag, this runs the programs of the machine.
        command:
        - prometheus
        - --config.file=/config/prometheus.yml
        - --storage.tsdb.path=/data
        - --web.listen-address=$(POD_IP):9090
        env:
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        ports:
        - {name: web, containerPort: 9090}
        readinessProbe:
          httpGet: {path: /-/ready, port: web}
          periodSeconds: 1
        volumeMounts:
        - {name: config, mountPath: /config}
        - {name: targets, mountPath: /targets}
        - {name: data, mountPath: /data}
      volumes:
      - name: config
        configMap: {name: prometheus}
      - name: targets
        emptyDir: {}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 1Gi}
