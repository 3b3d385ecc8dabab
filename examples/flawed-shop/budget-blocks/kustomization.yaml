# Its budget allows no eviction.
resources: [../correct]
patches:
  - target: {kind: PodDisruptionBudget}
    patch: |
      - {op: add, path: /spec/maxUnavailable, value: 0}
