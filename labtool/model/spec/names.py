"""Validates lab names and DNS domains.

A lab's name is used in DNS labels, container names, Docker labels and a kubeconfig context. Its
longest hostname, `<lab>-<node>`, must fit in one DNS label (RFC 1123, section 2.1: at most 63
letters, digits and hyphens).
"""

from __future__ import annotations

import re

LABEL = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?")
LABEL_MAX = 63
DOMAIN_MAX = 253
# A kubelet certificate's common name is `system:node:<name>`, and is limited to 64 characters (RFC
# 5280, ub-common-name).
KUBELET_NAME_MAX = 64 - len("system:node:")
_LONGEST_NODE_SUFFIX = len("-w99")
LAB_NAME_MAX = LABEL_MAX - _LONGEST_NODE_SUFFIX
RULE = (
    "lowercase letters a-z, digits and hyphens, "
    f"starting and ending with a letter or digit, at most {LAB_NAME_MAX} characters"
)


def suggestion(name: str) -> str:
    """Return the closest valid lab name, or "" if there is none.

    >>> suggestion("Cluster_2")
    'cluster-2'
    """
    cleaned = re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-")
    return cleaned[:LAB_NAME_MAX].strip("-")


def name_error(name: str) -> str:
    """Return the reason a lab name is invalid, or "" if it is valid."""
    if len(name) > LAB_NAME_MAX:
        return (
            f"the name has {len(name)} characters; use at most {LAB_NAME_MAX}, so that hostnames "
            f"such as {name[:12]}...-w99 fit in a DNS label ({LABEL_MAX} characters)"
        )
    if LABEL.fullmatch(name):
        return ""
    better = suggestion(name)
    hint = f"; try {better!r}" if better else ""
    return f"invalid lab name {name!r}: use {RULE}{hint}"


def domain_complaint(domain: str) -> str:
    """Return the reason a cluster DNS domain is invalid, or "" if it is valid.

    This matches kubeadm (apimachinery, pkg/util/validation/validation.go, IsDNS1123Subdomain).

    >>> domain_complaint("cluster.local")
    ''
    """
    if len(domain) > DOMAIN_MAX:
        return f"a DNS domain has at most {DOMAIN_MAX} characters; this one has {len(domain)}"
    invalid = [label for label in domain.split(".") if not LABEL.fullmatch(label)]
    if not invalid:
        return ""
    return (
        f"invalid DNS domain {domain!r}: label {invalid[0]!r} must consist of lowercase letters, "
        "digits and hyphens, starting and ending with a letter or digit"
    )
