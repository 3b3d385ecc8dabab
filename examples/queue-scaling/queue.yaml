apiVersion: v1
kind: Namespace
metadata:
  name: queue
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: queue
  namespace: queue
---
# Lets the adapter read the CA by which it recognizes the cluster's API server.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: queue-authentication-reader
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: extension-apiserver-authentication-reader}
subjects:
- {kind: ServiceAccount, name: queue, namespace: queue}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: queue
  namespace: queue
spec:
  selector:
    matchLabels: {app: queue}
  template:
    metadata:
      labels: {app: queue}
    spec:
      serviceAccountName: queue
      terminationGracePeriodSeconds: 0
      containers:
      - name: queue
        image: python
        command: [python3, /app/queue_server.py]
        env:
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        ports:
        - {name: tasks, containerPort: 8080}
        - {name: metrics, containerPort: 8443}
        readinessProbe:
          tcpSocket: {port: tasks}
          periodSeconds: 1
        volumeMounts:
        - {name: app, mountPath: /app}
      volumes:
      - name: app
        configMap: {name: queue-server}
---
apiVersion: v1
kind: Service
metadata:
  name: queue
  namespace: queue
spec:
  selector: {app: queue}
  ports:
  - {name: tasks, port: 8080}
  - {name: metrics, port: 443, targetPort: metrics}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1beta1.external.metrics.k8s.io
spec:
  group: external.metrics.k8s.io
  version: v1beta1
  service: {name: queue, namespace: queue}
  # The adapter signs its own certificate, as metrics-server does. In production, set caBundle.
  insecureSkipTLSVerify: true
  groupPriorityMinimum: 100
  versionPriority: 100
