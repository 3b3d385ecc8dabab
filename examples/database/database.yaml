# A replicated database of three members, each with its own volume. It is Podling's store, which any
# etcd client can use. The data survives when you delete the pods.
#
#   podling kubectl apply -f examples/database/database.yaml
#   podling kubectl rollout status statefulset/database
#   podling kubectl delete pod database-1
apiVersion: v1
kind: Service
metadata:
  name: database
  labels: {app: database}
spec:
  clusterIP: None # each member has a name of its own: database-0.database
  publishNotReadyAddresses: true # members look for each other before they are ready
  selector: {app: database}
  ports:
  - {name: client, port: 2379}
  - {name: peer, port: 2380}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: database
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: database}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: database
spec:
  serviceName: database
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: database}
  template:
    metadata:
      labels: {app: database}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
      - name: store
        image: python  # Without a tag, this is Podling's own environment.
        command:
        - python
        - -m
        - podling
        - store
        - --name=$(NAME)
        - --data-dir=/data/store
        - --listen-peer-urls=http://$(ADDRESS):2380
        - --listen-client-urls=http://$(ADDRESS):2379
        - --advertise-client-urls=http://$(NAME).database:2379
        - --initial-advertise-peer-urls=http://$(NAME).database:2380
        - --initial-cluster=database-0=http://database-0.database:2380,database-1=http://database-1.database:2380,database-2=http://database-2.database:2380
        env:
        - name: NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: ADDRESS
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        ports:
        - {name: client, containerPort: 2379}
        - {name: peer, containerPort: 2380}
        readinessProbe:
          tcpSocket: {port: client}
          periodSeconds: 2
        volumeMounts:
        - {name: data, mountPath: /data}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 1Gi}
