version: 1
operator: ./bin/manager
steps: [kubectl apply -f site.yaml]
trials: true
upgradeFrom: [./old/manager, --leader-elect]
skip: ["*:change:*"]
requireAll: true
