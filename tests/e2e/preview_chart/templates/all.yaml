apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {password: {{ .Values.password }} }
---
apiVersion: v1
kind: ConfigMap
metadata: {name: look}
data:
  app.conf: |
    a = 1
    color = {{ .Values.color }}
    b = 2
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: {{ .Values.replicas }}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: example.invalid/app:{{ .Values.tag }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: {{ .Values.replicas }}
  selector: {matchLabels: {app: db}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
  template:
    metadata:
      labels: {app: db}
      annotations: {checksum/password: {{ sha256sum .Values.password | trunc 12 | quote }} }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: db
          image: example.invalid/app:1
          envFrom: [{secretRef: {name: db}}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata: {labels: {app: agent}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: agent
          image: example.invalid/app:1
          envFrom: [{configMapRef: {name: look}}]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations: {helm.sh/hook: pre-upgrade, helm.sh/hook-delete-policy: hook-succeeded}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: m, image: example.invalid/once:1}]
