# What the webhooks of go/greeter look after. The test fills in the URL and the CA bundle.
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
      clientConfig: {url: $URL/convert, caBundle: $BUNDLE}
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
    clientConfig: {url: $URL/mutate-test-podling-dev-v1-address, caBundle: $BUNDLE}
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
    clientConfig: {url: $URL/validate-test-podling-dev-v1-address, caBundle: $BUNDLE}
    rules:
      - {apiGroups: [test.podling.dev], apiVersions: [v1], resources: [addresses], operations: ["*"]}
