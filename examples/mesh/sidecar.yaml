# Classic sidecar injection, as other meshes do it: an admission policy adds a proxy to each pod that
# asks for one with a label. The application listens on 8080 and knows nothing of it. The Service
# leads to the port named `proxy`, where the sidecar logs each request and adds a header.
#
#   podling kubectl apply -f examples/mesh/sidecar.yaml
#   podling kubectl get pods -l app=hello       # READY is 2/2
#   podling kubectl get service hello
#   curl -i CLUSTER-IP:8080
#   podling kubectl logs deployment/hello -c proxy
#
# A pod that is created before the API servers have seen the policy gets no sidecar. If READY is
# 1/1, delete the pod.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: inject-sidecar
spec:
  reinvocationPolicy: IfNeeded
  matchConstraints:
    objectSelector:
      matchLabels: {example.com/inject: "true"}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  variables:
  - name: program
    expression: |
      '''
      import http.client, http.server, os, signal

      class Proxy(http.server.BaseHTTPRequestHandler):
          def do_GET(self):
              application = http.client.HTTPConnection("localhost", 8080)
              application.request("GET", self.path, headers=self.headers)
              response = application.getresponse()
              self.send_response(response.status)
              self.send_header("Via", "1.0 sidecar")
              self.end_headers()
              self.wfile.write(response.read())

      signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
      http.server.ThreadingHTTPServer(("", 15001), Proxy).serve_forever()
      '''
  mutations:
  # An init container that is always restarted is a sidecar: it starts before the application, and
  # stops after it.
  - patchType: ApplyConfiguration
    applyConfiguration:
      expression: |
        Object{spec: Object.spec{initContainers: [Object.spec.initContainers{
          name: "proxy",
          image: "python",
          restartPolicy: "Always",
          ports: [Object.spec.initContainers.ports{name: "proxy", containerPort: 15001, protocol: "TCP"}]
        }]}}
  # An apply configuration cannot set a list without keys, such as the command.
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        [JSONPatch{
          op: "add",
          path: "/spec/initContainers/" + string(object.spec.initContainers.map(c, c.name).indexOf("proxy")) + "/command",
          value: ["python3", "-c", variables.program]
        }]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: inject-sidecar
spec:
  policyName: inject-sidecar
---
apiVersion: v1
kind: Service
metadata:
  name: hello
spec:
  selector: {app: hello}
  ports:
  - {name: http, port: 8080, targetPort: proxy}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
spec:
  selector:
    matchLabels: {app: hello}
  template:
    metadata:
      labels: {app: hello, example.com/inject: "true"}
    spec:
      containers:
      - name: hello
        image: python
        command: [sh, -c, "cd $(mktemp -d) && echo hello > index.html && exec python3 -m http.server 8080"]
        readinessProbe:
          tcpSocket: {port: 8080}
          periodSeconds: 1
