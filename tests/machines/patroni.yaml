# Three members of Patroni. The test fills in the variables.
{apiVersion: v1, kind: ServiceAccount, metadata: {name: db}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: db}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: db, namespace: default}]
---
apiVersion: v1
kind: Service
metadata: {name: primary}
spec:
  selector: {app: db, role: primary}
  ports: [{port: 5432}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data:
  patroni.yaml: |
    scope: db
    kubernetes: {labels: {app: db}}
    restapi: {listen: "0.0.0.0:8008"}
    bootstrap:
      initdb: [data-checksums]
      dcs:
        ttl: 20
        loop_wait: 2
        retry_timeout: 5
        synchronous_mode: $SYNCHRONOUS
        synchronous_mode_strict: $SYNCHRONOUS
    postgresql:
      listen: 0.0.0.0:5432
      data_dir: /data/db
      pgpass: /data/pgpass
      use_pg_rewind: true
      remove_data_directory_on_rewind_failure: true
      parameters: {unix_socket_directories: "", wal_keep_size: 1GB}
      pg_hba: [host all all all trust, host replication all all trust]
      authentication: {superuser: {username: postgres}, replication: {username: standby}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db, cluster-name: db}}
    spec:
      serviceAccountName: db
      # As PID 1, Patroni starts a child in a way that fails from Python 3.14 on.
      shareProcessNamespace: true
      securityContext: {runAsUser: 65534, runAsGroup: 65534}
      # A member may move, so that a second one with its identity would get the same files.
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: db}}}
      containers:
        - name: c
          image: python
          command: [python3, -m, patroni, /settings/patroni.yaml]
          env:
            - {name: PYTHONPATH, value: $PATRONI}
            - {name: PATRONI_POSTGRESQL_BIN_DIR, value: $POSTGRES}
            - {name: PATRONI_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: PATRONI_POSTGRESQL_CONNECT_ADDRESS, value: "$(ADDRESS):5432"}
            - {name: PATRONI_RESTAPI_CONNECT_ADDRESS, value: "$(ADDRESS):8008"}
          readinessProbe: {httpGet: {path: /readiness, port: 8008}, periodSeconds: 2, timeoutSeconds: 10}
          volumeMounts: [{name: data, mountPath: /data}, {name: settings, mountPath: /settings}]
      volumes: [{name: settings, configMap: {name: settings}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        storageClassName: podling-shared
        accessModes: [ReadWriteOncePod]
        resources: {requests: {storage: 2Gi}}
