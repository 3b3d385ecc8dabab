# An application that asks for a store, and uses it with the credentials from its binding.
apiVersion: broker.example.com/v1
kind: ServiceInstance
metadata:
  name: shop
spec: {service: key-value, plan: small}
---
apiVersion: broker.example.com/v1
kind: ServiceBinding
metadata:
  name: shop
spec: {instance: shop}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: shop
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: shop
        image: python
        envFrom: # The container waits until the Secret exists.
        - {prefix: STORE_, secretRef: {name: shop}}
        command:
        - python3
        - -c
        - |
          import os
          from urllib.request import Request, urlopen
          url, login = os.environ["STORE_url"], {"X-Token": os.environ["STORE_token"]}
          urlopen(Request(f"{url}/apples", b"12", login, method="PUT"))
          print("apples in stock:", urlopen(Request(f"{url}/apples", None, login)).read().decode())
