# Three servers on one port, of which one has another user, and a pod whose probe nobody may answer.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, labels: {app: web}}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: web
          image: python
          command: [python, -m, http.server, "8080"]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 30}
---
apiVersion: v1
kind: Service
metadata: {name: web, labels: {app: web}}
spec: {selector: {app: web}, ports: [{port: 8080}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext: {runAsUser: 1234, runAsGroup: 2345}
      containers:
        - name: db
          image: python
          command: [python, -m, http.server, "8080"]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 30}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, selector: {app: db}, ports: [{port: 8080}]}
---
apiVersion: v1
kind: Pod
metadata: {name: sleeper, annotations: {kubectl.kubernetes.io/default-container: sleeper}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: sleeper
      image: python
      command: [sleep, "3600"]
      readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 30}
    - name: tools
      image: busybox
      command: [sleep, "3600"]
      securityContext: {runAsUser: 1234}
      readinessProbe: {exec: {command: [curl, -fsS, "localhost:8080"]}, periodSeconds: 2, timeoutSeconds: 30}
