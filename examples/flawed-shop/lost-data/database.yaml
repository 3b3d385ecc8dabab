apiVersion: v1
kind: Service
metadata: {name: database}
spec:
  selector: {app: database}
  ports: [{port: 5000}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: database}
spec:
  selector: {matchLabels: {app: database}}
  template:
    metadata: {labels: {app: database}}
    spec:
      containers:
        - name: database
          image: python
          command: [python, /shop/database.py]
          readinessProbe: {tcpSocket: {port: 5000}, periodSeconds: 1}
          volumeMounts: [{name: program, mountPath: /shop}, {name: data, mountPath: /data}]
      volumes: [{name: program, configMap: {name: database}}, {name: data, emptyDir: {}}]
