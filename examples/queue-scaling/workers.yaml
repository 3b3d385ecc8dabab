apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
  namespace: queue
spec:
  selector:
    matchLabels: {app: worker}
  template:
    metadata:
      labels: {app: worker}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: worker
        image: python
        command: [python3, -u, -c]
        args:
        - |
          import time
          from urllib.request import urlopen

          while True:
              try:
                  if urlopen("http://queue:8080/take", b"", timeout=5).status == 200:
                      print("took a task")
              except OSError as error:
                  print("cannot reach the queue:", error)
              time.sleep(0.5)
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: worker
  namespace: queue
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: worker}
  minReplicas: 1
  maxReplicas: 4
  metrics:
  - type: External
    external:
      metric: {name: queue_length}
      target: {type: AverageValue, averageValue: "10"} # one worker for every ten waiting tasks
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 5 # The default is five minutes.
