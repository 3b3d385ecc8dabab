"""A workload that gives every component of a cluster something to measure."""

WORKLOAD = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: monitored}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: monitored}
spec: {selector: {app: monitored}, ports: [{port: 8080}]}
---
apiVersion: v1
kind: Pod
metadata: {name: monitored, labels: {app: monitored}}
spec:
  nodeSelector: {kubernetes.io/hostname: node-1}
  terminationGracePeriodSeconds: 0
  volumes: [{name: data, persistentVolumeClaim: {claimName: monitored}}]
  containers:
  - name: main
    image: busybox
    command: [sleep, "3600"]
    env: [{name: DATA, value: /data}]
    resources: {requests: {cpu: 10m}, limits: {cpu: "1"}}
    readinessProbe: {exec: {command: ["true"]}}
    volumeMounts: [{name: data, mountPath: /data}]
"""


def run_workload(kubectl, directory):
    (directory / "workload.yaml").write_text(WORKLOAD)
    kubectl("apply", "-f", str(directory / "workload.yaml"))
    kubectl("wait", "--for=condition=Ready", "pod/monitored", "--timeout=120s")
