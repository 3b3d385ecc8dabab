# On each node, a pod that reads the logs of all others there and collects them in one directory.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: logs
spec:
  storageClassName: podling-shared
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 1Gi}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: log-collector
spec:
  selector:
    matchLabels: {app: log-collector}
  template:
    metadata:
      labels: {app: log-collector}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: collector
        image: python
        command: [python3, /program/log_collector.py, /collected/$(NODE).log]
        env:
        - name: NODE
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        volumeMounts:
        - {name: program, mountPath: /program}
        - {name: node-logs, mountPath: /var/log, readOnly: true}
        - {name: collected, mountPath: /collected}
      volumes:
      - name: program
        configMap: {name: log-collector}
      - name: node-logs
        hostPath: {path: /var/log}
      - name: collected
        persistentVolumeClaim: {claimName: logs}
