# What each release stores in its recorded cluster. Only kinds of the first release are used.
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {greeting: "grüß dich"}
---
apiVersion: v1
kind: Secret
metadata: {name: binary}
data: {key: AP8AgP4=}
---
apiVersion: v1
kind: Service
metadata: {name: keeper}
spec:
  selector: {app: keeper}
  ports: [{port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: keeper}
spec:
  selector: {matchLabels: {app: keeper}}
  template:
    metadata: {labels: {app: keeper}}
    spec:
      containers:
        - name: c
          image: keeper:1
          resources: {limits: {cpu: "1"}, requests: {cpu: 10m}}
          env:
            # The first release did not give `divisor` its default.
            - {name: CPUS, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}
---
apiVersion: v1
kind: Pod
metadata: {name: finished}
spec:
  restartPolicy: Never
  containers: [{name: c, image: busybox, command: [echo, result]}]
---
apiVersion: v1
kind: Pod
metadata: {name: scratch}
spec:
  containers:
    - name: c
      image: busybox
      command: [sh, -c, 'echo started >> /scratch/starts; cat /scratch/starts; exec sleep 100000']
      volumeMounts: [{name: scratch, mountPath: /scratch}]
  volumes: [{name: scratch, emptyDir: {}}]
