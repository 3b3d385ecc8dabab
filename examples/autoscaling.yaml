# A server that uses CPU for each request, and a HorizontalPodAutoscaler that scales it with its
# load. The load comes from a Deployment that you scale yourself.
#
#   podling kubectl apply -f examples/autoscaling.yaml
#   podling kubectl scale deployment/load --replicas=2
#   podling kubectl get hpa server --watch          # TARGETS and REPLICAS go up within a minute
#   podling kubectl top pods
#   podling kubectl scale deployment/load --replicas=0
apiVersion: apps/v1
kind: Deployment
metadata:
  name: server
spec:
  selector:
    matchLabels: {app: server}
  template:
    metadata:
      labels: {app: server}
    spec:
      containers:
      - name: server
        image: python
        command: [python3, -c]
        args:
        - |
          import os
          from http.server import BaseHTTPRequestHandler, HTTPServer

          class Handler(BaseHTTPRequestHandler):
              def do_GET(self):
                  answer = str(sum(number * number for number in range(500_000)))
                  self.send_response(200)
                  self.end_headers()
                  self.wfile.write(answer.encode())

          HTTPServer((os.environ["POD_IP"], 8080), Handler).serve_forever()
        env:
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        ports:
        - {name: http, containerPort: 8080}
        readinessProbe:
          tcpSocket: {port: http}
          periodSeconds: 2
        resources:
          requests: {cpu: 100m}
---
apiVersion: v1
kind: Service
metadata:
  name: server
spec:
  selector: {app: server}
  ports:
  - {name: http, port: 8080}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: server
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: server}
  minReplicas: 1
  maxReplicas: 4
  metrics:
  - type: Resource
    resource:
      name: cpu
      target: {type: Utilization, averageUtilization: 50} # of what the pods request
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 20 # five minutes, if nothing is said
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: load
spec:
  replicas: 0
  selector:
    matchLabels: {app: load}
  template:
    metadata:
      labels: {app: load}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: load
        image: busybox
        command: [sh, -c, 'while sleep 0.05; do wget -q -O- http://server:8080; done']
