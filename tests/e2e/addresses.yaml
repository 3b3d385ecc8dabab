# What the webhooks of go/greeter look after.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: addresses.test.podling.dev
spec:
  group: test.podling.dev
  scope: Namespaced
  names: {kind: Address, plural: addresses, singular: address}
  conversion:
    strategy: Webhook
    webhook:
      conversionReviewVersions: [v1]
      clientConfig: {service: {namespace: default, name: greeter, path: /convert}}
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          required: [host, port]
          properties: {host: {type: string}, port: {type: string}}
    - name: v2
      served: true
      storage: false
      schema:
        openAPIV3Schema:
          type: object
          properties: {hostPort: {type: string}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: addresses
webhooks:
  - name: maddress-v1.kb.io
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {namespace: default, name: greeter, path: /mutate-test-podling-dev-v1-address}}
    rules:
      - {apiGroups: [test.podling.dev], apiVersions: [v1], resources: [addresses], operations: [CREATE, UPDATE]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: addresses
webhooks:
  - name: vaddress-v1.kb.io
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {namespace: default, name: greeter, path: /validate-test-podling-dev-v1-address}}
    rules:
      - {apiGroups: [test.podling.dev], apiVersions: [v1], resources: [addresses], operations: ["*"]}
