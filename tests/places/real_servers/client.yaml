# The pod that calls the servers.
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  containers:
    - name: client
      image: python
      command: [sleep, infinity]
      env: [{name: PGUSER, value: postgres}, {name: PGPASSWORD, value: secret}]
