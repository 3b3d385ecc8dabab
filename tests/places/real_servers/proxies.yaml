# Servers that find other Services through cluster DNS.
apiVersion: v1
kind: ConfigMap
metadata: {name: haproxy}
data:
  haproxy.cfg: |
    global
      # HAProxy sizes its table of descriptors by this, and aborts if a socket's number is beyond it.
      maxconn 256
    defaults
      mode http
      timeout connect 30s
      timeout client 30s
      timeout server 30s
    resolvers cluster
      parse-resolv-conf
    listen web
      bind :80
      server puma puma.default.svc.cluster.local:9292 check resolvers cluster init-addr none
---
apiVersion: v1
kind: Pod
metadata: {name: haproxy-0, labels: {app: haproxy}}
spec:
  securityContext: {runAsUser: 99, runAsGroup: 99}
  containers:
    - name: server
      image: python
      command: [/usr/local/lib/podling-test-servers/usr/sbin/haproxy, -W, -db, -f, /usr/local/etc/haproxy/haproxy.cfg]
      readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 2, timeoutSeconds: 30}
      volumeMounts: [{name: files, mountPath: /usr/local/etc/haproxy}]
  volumes: [{name: files, configMap: {name: haproxy}}]
---
apiVersion: v1
kind: Service
metadata: {name: haproxy}
spec: {selector: {app: haproxy}, ports: [{port: 80}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: nginx}
data:
  default.conf: |
    server {
      listen 80;
      listen [::]:80;
      resolver kube-dns.kube-system.svc.cluster.local;
      set $backend gunicorn.default.svc.cluster.local;
      location / { proxy_pass http://$backend:8000; }
    }
---
apiVersion: v1
kind: Pod
metadata: {name: nginx-0, labels: {app: nginx}}
spec:
  initContainers: # nginx exits if the name of its resolver is not known yet.
    - name: wait
      image: python
      command: [sh, -c, "until getent hosts kube-dns.kube-system; do sleep 1; done"]
  containers:
    - name: server
      image: nginx
      readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 2, timeoutSeconds: 30}
      volumeMounts: [{name: files, mountPath: /etc/nginx/conf.d}]
  volumes: [{name: files, configMap: {name: nginx}}]
---
apiVersion: v1
kind: Service
metadata: {name: nginx}
spec: {selector: {app: nginx}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Pod
metadata: {name: dnsmasq-0, labels: {app: dnsmasq}}
spec:
  containers:
    - name: server
      image: python
      env: [{name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
      command: [dnsmasq, --keep-in-foreground, --log-facility=-, "--host-record=own.test,192.0.2.7"]
      # Kubernetes does not need these. By default, dnsmasq closes a TCP connection to an address
      # that no interface has, and on the loopback network none has the pod's.
      args: [--bind-interfaces, --listen-address=$(ADDRESS)]
      readinessProbe: {tcpSocket: {port: 53}, periodSeconds: 2, timeoutSeconds: 30}
---
apiVersion: v1
kind: Service
metadata: {name: dnsmasq}
spec:
  selector: {app: dnsmasq}
  ports: [{name: tcp, port: 53}, {name: udp, port: 53, protocol: UDP}]
