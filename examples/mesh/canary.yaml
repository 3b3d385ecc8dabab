# A canary release through the mesh, and a failing pod that is ejected. It needs the CRDs of Gateway
# API for the HTTPRoute; see docs/reference/gateway.md.
#
#   podling kubectl apply -f examples/mesh/canary.yaml
#   podling kubectl get service shop
#   curl CLUSTER-IP:8080                        # one request in ten gets version 2
#   curl -H 'X-Canary: yes' CLUSTER-IP:8080     # always version 2
#
# Break one pod of version 1. It stays Ready, but callers never see its errors:
#
#   podling kubectl get pods -l version=1 -o wide
#   curl POD-IP:8080/break                      # then a few times: curl CLUSTER-IP:8080
#   podling kubectl get events --field-selector reason=EndpointEjected
#
# To promote the canary, change the weights below and apply the file again.
apiVersion: v1
kind: Service
metadata:
  name: shop
  annotations:
    mesh.podling.io/timeout: 5s
    mesh.podling.io/retries: "2"
    mesh.podling.io/eject-after: "3"
    mesh.podling.io/eject-for: 30s
spec:
  selector: {app: shop}
  ports:
  - {name: http, port: 8080}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop
spec:
  parentRefs:
  - {group: "", kind: Service, name: shop}
  rules:
  - matches:
    - headers:
      - {name: X-Canary, value: "yes"}
    backendRefs:
    - {name: shop-2, port: 8080}
  - backendRefs:
    - {name: shop-1, port: 8080, weight: 90}
    - {name: shop-2, port: 8080, weight: 10}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop
data:
  shop.py: |
    import http.server, os, signal

    class Shop(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        wbufsize = -1
        status = 200

        def do_GET(self):
            if self.path == "/break":
                Shop.status = 503
            body = f"version {os.environ['VERSION']}\n".encode()
            self.send_response(Shop.status)
            self.send_header("Content-Length", len(body))
            self.end_headers()
            self.wfile.write(body)

    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    http.server.ThreadingHTTPServer((os.environ["POD_IP"], 8080), Shop).serve_forever()
---
apiVersion: v1
kind: Service
metadata:
  name: shop-1
spec:
  selector: {app: shop, version: "1"}
  ports:
  - {name: http, port: 8080}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop-1
spec:
  replicas: 2
  selector:
    matchLabels: {app: shop, version: "1"}
  template:
    metadata:
      labels: {app: shop, version: "1"}
    spec:
      containers:
      - name: shop
        image: python
        command: [python3, -c, $(PROGRAM)]
        env:
        - {name: VERSION, value: "1"}
        - name: PROGRAM
          valueFrom: {configMapKeyRef: {name: shop, key: shop.py}}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        readinessProbe:
          tcpSocket: {port: 8080}
          periodSeconds: 1
---
apiVersion: v1
kind: Service
metadata:
  name: shop-2
spec:
  selector: {app: shop, version: "2"}
  ports:
  - {name: http, port: 8080}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop-2
spec:
  replicas: 1
  selector:
    matchLabels: {app: shop, version: "2"}
  template:
    metadata:
      labels: {app: shop, version: "2"}
    spec:
      containers:
      - name: shop
        image: python
        command: [python3, -c, $(PROGRAM)]
        env:
        - {name: VERSION, value: "2"}
        - name: PROGRAM
          valueFrom: {configMapKeyRef: {name: shop, key: shop.py}}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        readinessProbe:
          tcpSocket: {port: 8080}
          periodSeconds: 1
