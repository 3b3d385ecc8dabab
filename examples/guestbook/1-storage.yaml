# Two pods that keep the entries in a shared volume.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: entries
  labels: {app: guestbook, tier: storage}
spec:
  storageClassName: podling-shared
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 100Mi}
---
apiVersion: v1
kind: Service
metadata:
  name: storage
  labels: {app: guestbook, tier: storage}
spec:
  selector: {app: guestbook, tier: storage}
  ports:
    - {name: http, port: 6380, targetPort: http}
---
# A drain takes only one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: storage
  labels: {app: guestbook, tier: storage}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: guestbook, tier: storage}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: storage
  labels: {app: guestbook, tier: storage}
spec:
  replicas: 2
  selector:
    matchLabels: {app: guestbook, tier: storage}
  template:
    metadata:
      labels: {app: guestbook, tier: storage}
    spec:
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {app: guestbook, tier: storage}
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: storage
          image: guestbook-storage:1
          env:
            - name: DATA
              value: /data
            - name: PORT
              value: "6380"
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: http, containerPort: 6380}
          readinessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 1
            timeoutSeconds: 5
          lifecycle:
            # Keep serving until every node has taken this pod out of the Service.
            preStop: {sleep: {seconds: 5}}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          volumeMounts:
            - {name: entries, mountPath: /data}
      volumes:
        - name: entries
          persistentVolumeClaim: {claimName: entries}
