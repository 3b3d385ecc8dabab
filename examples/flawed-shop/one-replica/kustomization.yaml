# Its only pod is gone before the replacement has started.
resources: [../correct]
patches:
  - target: {kind: Deployment}
    patch: |
      - {op: add, path: /spec/replicas, value: 1}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: START_SECONDS, value: "8"}
