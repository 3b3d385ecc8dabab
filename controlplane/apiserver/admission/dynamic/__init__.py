"""Dynamic admission: the webhooks and CEL policies that users configure through the API.

`configured` follows their objects, `matching` decides which of them concern a request, and `review`
shows the request to them as kube-apiserver does. The plugins are in `webhooks`,
`validating_policies` and `mutating_policies`. Source: k8s.io/apiserver `pkg/admission/plugin`.
"""
