# A Redis that loses data in a rolling restart, although it syncs every write to a persistent
# volume. The new pod reads the file while the old one still accepts writes.
#
# The main README has the drill that finds this. It needs Redis, such as Debian's redis-server.
# To fix the flaw, change the strategy to Recreate, and accept the outage with `--ignore recreate`.
apiVersion: v1
kind: Service
metadata: {name: redis}
spec:
  selector: {app: redis}
  ports: [{port: 6379}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: redis}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 100Mi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: redis}
spec:
  strategy: {type: RollingUpdate}
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      containers:
        - name: redis
          image: redis
          args: [--appendonly, "yes", --appendfsync, always]
          readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: redis}}]
