# Application servers. Each answers with its name and the request in capitals.
apiVersion: v1
kind: ConfigMap
metadata: {name: gunicorn}
data:
  main.py: |
    def app(environ, start_response):
        start_response("200 OK", [])
        return [b"gunicorn " + environ["wsgi.input"].read().upper()]
---
apiVersion: v1
kind: Pod
metadata: {name: gunicorn-0, labels: {app: gunicorn}}
spec:
  containers:
    - name: server
      image: python
      workingDir: /app
      command: [gunicorn, --bind=0.0.0.0, --workers=2, "main:app"]
      readinessProbe: {tcpSocket: {port: 8000}, periodSeconds: 2, timeoutSeconds: 30}
      volumeMounts: [{name: files, mountPath: /app}]
  volumes: [{name: files, configMap: {name: gunicorn}}]
---
apiVersion: v1
kind: Service
metadata: {name: gunicorn}
spec: {selector: {app: gunicorn}, ports: [{port: 8000}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: puma}
data:
  config.ru: |
    run ->(env) { [200, {}, ["puma " + env["rack.input"].read.upcase]] }
---
apiVersion: v1
kind: Pod
metadata: {name: puma-0, labels: {app: puma}}
spec:
  containers:
    - name: server
      image: python
      workingDir: /app
      command: [puma, --workers=2]
      readinessProbe: {tcpSocket: {port: 9292}, periodSeconds: 2, timeoutSeconds: 30}
      volumeMounts: [{name: files, mountPath: /app}]
  volumes: [{name: files, configMap: {name: puma}}]
---
apiVersion: v1
kind: Service
metadata: {name: puma}
spec: {selector: {app: puma}, ports: [{port: 9292}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: node}
data:
  main.js: |
    // The primary passes each TCP connection, and the one UDP socket, to its workers.
    const cluster = require("cluster");
    const answer = (request) => `node ${request.toString().toUpperCase()}`;
    if (cluster.isPrimary) {
      cluster.fork();
      cluster.fork();
      cluster.on("exit", () => process.exit(1));
    } else {
      require("http").createServer((request, response) => {
        request.on("data", (body) => response.end(`${answer(body)} ${cluster.worker.id}\n`));
      }).listen(3000);
      // A worker fails if a listener shows another port than it asked for.
      require("net").createServer().listen(80);
      require("net").createServer().listen(9229, "::1");
      const udp = require("dgram").createSocket("udp4");
      udp.on("message", (body, peer) => udp.send(answer(body), peer.port, peer.address));
      udp.bind(3000);
    }
---
apiVersion: v1
kind: Pod
metadata: {name: node-0, labels: {app: node}}
spec:
  containers:
    - name: server
      image: python
      command: [node, /app/main.js]
      readinessProbe: {tcpSocket: {port: 3000}, periodSeconds: 2, timeoutSeconds: 30}
      volumeMounts: [{name: files, mountPath: /app}]
  volumes: [{name: files, configMap: {name: node}}]
---
apiVersion: v1
kind: Service
metadata: {name: node}
spec:
  selector: {app: node}
  ports: [{name: tcp, port: 3000}, {name: udp, port: 3000, protocol: UDP}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: tomcat}
data:
  index.jsp: |
    tomcat <%= request.getReader().readLine().toUpperCase() %>
---
apiVersion: v1
kind: Pod
metadata: {name: tomcat-0, labels: {app: tomcat}}
spec:
  containers:
    - name: server
      image: python
      env:
        - {name: CATALINA_BASE, value: /pod}
        - {name: CATALINA_OPTS, value: "-XX:TieredStopAtLevel=1"} # It starts with less CPU time.
      command:
        - sh
        - -ec
        - |
          cp -r /usr/local/lib/podling-test-servers/usr/share/tomcat10/skel/conf .
          # Searching the libraries for tags would take most of the startup time.
          echo 'tomcat.util.scan.StandardJarScanFilter.jarsToSkip=*' >>conf/catalina.properties
          mkdir -p logs temp webapps/ROOT
          cp /app/index.jsp webapps/ROOT
          exec /usr/share/tomcat10/bin/catalina.sh run
      readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, timeoutSeconds: 30}
      volumeMounts: [{name: files, mountPath: /app}]
  volumes: [{name: files, configMap: {name: tomcat}}]
---
apiVersion: v1
kind: Service
metadata: {name: tomcat}
spec: {selector: {app: tomcat}, ports: [{port: 8080}]}
