# Three pods that show the page, behind one Service.
apiVersion: v1
kind: Service
metadata:
  name: frontend
  labels: {app: guestbook, tier: frontend}
spec:
  selector: {app: guestbook, tier: frontend}
  ports:
    - {name: http, port: 8080, targetPort: http}
---
# A drain takes only one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: frontend
  labels: {app: guestbook, tier: frontend}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: guestbook, tier: frontend}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: frontend
  labels: {app: guestbook, tier: frontend}
spec:
  replicas: 3
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: guestbook, tier: frontend}
  template:
    metadata:
      labels: {app: guestbook, tier: frontend}
    spec:
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {app: guestbook, tier: frontend}
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: frontend
          image: guestbook-frontend:1
          env:
            - name: PORT
              value: "8080"
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 1
            timeoutSeconds: 5
          livenessProbe:
            tcpSocket: {port: http}
            periodSeconds: 20
          lifecycle:
            # Keep serving until every node has taken this pod out of the Service.
            preStop: {sleep: {seconds: 5}}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
