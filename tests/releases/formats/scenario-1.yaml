version: 1
operator: [./bin/manager, "--health-probe-bind-address=:{port}"]
env: {WORKERS: 2}
serviceAccount: system/manager
webhookPort: 9443
setup: [kubectl apply -f config/crd]
steps: [kubectl apply -f site.yaml, kubectl delete -f site.yaml]
ignore: ["Site:status.attempts"]
parallel: 4
settle: 5s
patience: 1m30s
timeout: 2m
budget: 1h
