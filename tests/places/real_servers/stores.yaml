# Servers that keep data, two of them with a replica.
apiVersion: v1
kind: ConfigMap
metadata: {name: postgres}
data:
  replication.sh: |
    echo "host replication all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
---
apiVersion: v1
kind: Pod
metadata: {name: postgres-0, labels: {app: postgres}}
spec:
  containers:
    - name: server
      image: postgres
      env: [{name: POSTGRES_PASSWORD, value: secret}]
      readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 2, timeoutSeconds: 30}
      volumeMounts: [{name: files, mountPath: /docker-entrypoint-initdb.d}]
  volumes: [{name: files, configMap: {name: postgres}}]
---
apiVersion: v1
kind: Service
metadata: {name: postgres}
spec: {selector: {app: postgres}, ports: [{port: 5432}]}
---
apiVersion: v1
kind: Pod
metadata: {name: postgres-replica-0, labels: {app: postgres-replica}}
spec:
  containers:
    - name: server
      image: postgres
      env: [{name: PGPASSWORD, value: secret}]
      command:
        - sh
        - -ec
        - |
          until pg_isready -h postgres -U postgres; do sleep 1; done
          pg_basebackup -h postgres -U postgres -D "$PGDATA" --write-recovery-conf --checkpoint=fast --no-sync
          exec docker-entrypoint.sh postgres
      readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 2, timeoutSeconds: 30}
---
apiVersion: v1
kind: Service
metadata: {name: postgres-replica}
spec: {selector: {app: postgres-replica}, ports: [{port: 5432}]}
---
apiVersion: v1
kind: Pod
metadata: {name: redis-0, labels: {app: redis}}
spec:
  containers:
    - name: server
      image: redis
      readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 2, timeoutSeconds: 30}
---
apiVersion: v1
kind: Service
metadata: {name: redis}
spec: {selector: {app: redis}, ports: [{port: 6379}]}
---
apiVersion: v1
kind: Pod
metadata: {name: redis-replica-0, labels: {app: redis-replica}}
spec:
  containers:
    - name: server
      image: redis
      args: [--replicaof, redis, "6379"]
      readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 2, timeoutSeconds: 30}
---
apiVersion: v1
kind: Service
metadata: {name: redis-replica}
spec: {selector: {app: redis-replica}, ports: [{port: 6379}]}
---
apiVersion: v1
kind: Pod
metadata: {name: memcached-0, labels: {app: memcached}}
spec:
  securityContext: {runAsUser: 11211, runAsGroup: 11211}
  containers:
    - name: server
      image: python
      command: [/usr/local/lib/podling-test-servers/usr/bin/memcached]
      readinessProbe: {tcpSocket: {port: 11211}, periodSeconds: 2, timeoutSeconds: 30}
---
apiVersion: v1
kind: Service
metadata: {name: memcached}
spec: {selector: {app: memcached}, ports: [{port: 11211}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: mosquitto}
data:
  mosquitto.conf: |
    listener 1883
    allow_anonymous true
---
apiVersion: v1
kind: Pod
metadata: {name: mosquitto-0, labels: {app: mosquitto}}
spec:
  securityContext: {runAsUser: 1883, runAsGroup: 1883}
  containers:
    - name: server
      image: python
      command: [/usr/local/lib/podling-test-servers/usr/sbin/mosquitto, -c, /mosquitto/config/mosquitto.conf]
      readinessProbe: {tcpSocket: {port: 1883}, periodSeconds: 2, timeoutSeconds: 30}
      volumeMounts: [{name: files, mountPath: /mosquitto/config}]
  volumes: [{name: files, configMap: {name: mosquitto}}]
---
apiVersion: v1
kind: Service
metadata: {name: mosquitto}
spec: {selector: {app: mosquitto}, ports: [{port: 1883}]}
---
apiVersion: v1
kind: Pod
metadata: {name: etcd-0, labels: {app: etcd}}
spec:
  enableServiceLinks: false # It would take the variables of its own Service for settings.
  containers:
    - name: server
      image: python
      command: [etcd, "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://etcd:2379"]
      readinessProbe: {tcpSocket: {port: 2379}, periodSeconds: 2, timeoutSeconds: 30}
---
apiVersion: v1
kind: Service
metadata: {name: etcd}
spec: {selector: {app: etcd}, ports: [{port: 2379}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: registry}
data:
  config.yml: |
    version: 0.1
    storage: {filesystem: {rootdirectory: /var/lib/registry}}
    http: {addr: ":5000"}
---
apiVersion: v1
kind: Pod
metadata: {name: registry-0, labels: {app: registry}}
spec:
  enableServiceLinks: false # It would take the variables of its own Service for settings.
  containers:
    - name: server
      image: python
      command: [docker-registry, serve, /etc/docker/registry/config.yml]
      readinessProbe: {tcpSocket: {port: 5000}, periodSeconds: 2, timeoutSeconds: 30}
      volumeMounts: [{name: files, mountPath: /etc/docker/registry}]
  volumes: [{name: files, configMap: {name: registry}}]
---
apiVersion: v1
kind: Service
metadata: {name: registry}
spec: {selector: {app: registry}, ports: [{port: 5000}]}
