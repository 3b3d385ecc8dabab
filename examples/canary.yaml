# A canary: one pod of the new version beside three of the old one, behind the same Service, so that
# it gets a quarter of the traffic. Promote it when it does well; scale it to zero if it does not.
#
#   podling kubectl apply -f examples/canary.yaml
#   podling kubectl get service shop                     # then a few times: curl CLUSTER-IP:8080
#   podling kubectl set env deployment/shop VERSION=2    # promote: a rolling update of the other three
#   podling kubectl scale deployment/shop-canary --replicas=0
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: {app: shop} # whatever their track: the pods of both Deployments
  ports:
  - {name: http, port: 8080}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3
  selector:
    matchLabels: {app: shop, track: stable}
  template:
    metadata:
      labels: {app: shop, track: stable}
    spec:
      containers:
      - name: shop
        image: busybox
        command: [sh, -c]
        args:
        - |
          cd $(mktemp -d) && echo "version $VERSION" > index.html
          exec python3 -m http.server 8080 --bind $POD_IP
        env:
        - {name: VERSION, value: "1"}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        ports:
        - {name: http, containerPort: 8080}
        readinessProbe:
          httpGet: {port: http}
          periodSeconds: 1
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop-canary
spec:
  replicas: 1
  selector:
    matchLabels: {app: shop, track: canary}
  template:
    metadata:
      labels: {app: shop, track: canary}
    spec:
      containers:
      - name: shop
        image: busybox
        command: [sh, -c]
        args:
        - |
          cd $(mktemp -d) && echo "version $VERSION" > index.html
          exec python3 -m http.server 8080 --bind $POD_IP
        env:
        - {name: VERSION, value: "2"}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        ports:
        - {name: http, containerPort: 8080}
        readinessProbe:
          httpGet: {port: http}
          periodSeconds: 1
