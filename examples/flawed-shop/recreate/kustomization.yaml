# A rollout stops all pods before it starts any.
resources: [../correct]
patches:
  - target: {kind: Deployment}
    patch: |
      - {op: add, path: /spec/strategy, value: {type: Recreate}}
