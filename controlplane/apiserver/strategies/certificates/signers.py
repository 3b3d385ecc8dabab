"""Validation of certificate signer names, such as `kubernetes.io/kubelet-serving`."""

from podling.kube.objects import names
from podling.kube.objects.errors import FieldError

HOUR = 3600
SHORTEST = HOUR
"""The shortest lifetime of a pod's certificate, in seconds."""


def signer_name(name: str, path: str) -> list[FieldError]:
    """Validate a signer name: a domain of at least two labels, a slash and a path."""
    if not name:
        return [FieldError.required(path)]
    if name.count("/") != 1:
        detail = "must be a fully qualified domain and path of the form 'example.com/signer-name'"
        return [FieldError.invalid(path, name, detail)]
    domain, _, rest = name.partition("/")
    errors = []
    if len(domain) > names.DNS_SUBDOMAIN_MAX:
        errors.append(FieldError.too_long(path, names.DNS_SUBDOMAIN_MAX))
    for part, check in ((domain, names.dns_label_errors), (rest, names.dns_subdomain_errors)):
        wrong = next((label for label in part.split(".") if check(label)), None)
        if wrong is not None:
            errors += [
                FieldError.invalid(path, part, f'validating label "{wrong}": {text}')
                for text in check(wrong)
            ]
        if part is domain and "." not in domain:
            detail = "should be a domain with at least two segments separated by dots"
            errors.append(FieldError.invalid(path, domain, detail))
    return errors


def is_kubernetes_signer(name: str) -> bool:
    domain = name.partition("/")[0]
    return domain == "kubernetes.io" or domain.endswith(".kubernetes.io")


def longest_lifetime(name: str) -> int:
    """The longest lifetime of a pod's certificate by this signer, in seconds."""
    return (1 if is_kubernetes_signer(name) else 91) * 24 * HOUR
