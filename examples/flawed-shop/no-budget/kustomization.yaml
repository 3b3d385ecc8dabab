# Without a budget, the second pod is evicted while the first one's replacement is starting.
resources: [../correct]
patches:
  - target: {kind: Deployment}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: START_SECONDS, value: "12"}
  - patch: |
      {$patch: delete, apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web}}
