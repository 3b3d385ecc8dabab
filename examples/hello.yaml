# Three web servers on different nodes, behind one Service. Each answers with the name of its node.
apiVersion: v1
kind: Service
metadata:
  name: hello
spec:
  selector: {app: hello}
  ports:
    - port: 8642
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
spec:
  replicas: 3
  selector:
    matchLabels: {app: hello}
  template:
    metadata:
      labels: {app: hello}
    spec:
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {app: hello}
      containers:
        - name: hello
          image: python # Without a tag, this is Podling's own Python, so nothing is pulled.
          command:
            - sh
            - -c
            - echo "hello from $NODE" > index.html && exec python -m http.server 8642
          env:
            - name: NODE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          readinessProbe:
            httpGet: {port: 8642}
            periodSeconds: 1
            timeoutSeconds: 5
