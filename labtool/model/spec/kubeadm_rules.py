"""Lists the fields (`dns.imageTag`) and flags (`etcd --name`) that a lab replaces or ignores."""

from __future__ import annotations

import re

REPLACED = "replaced by the lab's own"
NO_FILES = "ignored, because only the real nodes have their files"
UNCONFIRMED = "not applied without --allow-external, because they may point outside the lab"
REAL_CLUSTER = "never applied, because they contain the real cluster's address or a password"
_LOCAL = r"(0\.0\.0\.0|127\.0\.0\.1|\[::1?\])"
# The values of these settings that a lab supports. labtool replaces all other values.
_PORTABLE = {
    r"apiserver --bind-address|address|healthzBindAddress": r"0\.0\.0\.0",
    r"\w+ --bind-address|metricsBindAddress": rf"{_LOCAL}(:10249)?|::",
    r"apiserver --audit-log-path": r"(?!/etc/).+",
    r"apiserver --kubelet-preferred-address-types": r"((External\w+|InternalDNS),)*InternalIP.*",
    r"etcd --listen-metrics-urls": rf"http://{_LOCAL}:\d+",
    r"controller_manager --allocate-node-cidrs": "true",
    r"failSwapOn|failCgroupV1|protectKernelDefaults|kubelet --fail-swap-on": "false",
    r"conntrack\.(maxPerCore|min)": "0",
    r".+(-plugin-dir|-paths|etcd-prefix|runtime-config|-origins|node-labels|-with-taints)": ".+",
}
_REASONS = {
    REPLACED: r"""
        \w+Endpoint(\..+)? | bootstrapTokens | certificateKey | discovery | controlPlane
        | certificatesDir | nodeRegistration\.(name|criSocket) | .+[cC]ertSANs | etcd\.external
        | etcd\.local\.dataDir | cluster(DNS|Domain|CIDR) | port | healthzPort | resolvConf
        | podCIDR | providerID | \w+Path | tls\w+File | authentication\.x509\..+ | registerNode
        | enableServer | bindAddress | hostnameOverride | nodePortAddresses | \w+\.kubeconfig
        | \w+\ --(.*kubeconfig | master | cert-dir | tls-(cert|private-key)-file | tls-sni-cert-key
          | .*client-ca-file | root-ca-file | service-account-.*key-file | cluster-signing-.*-file)
        | apiserver\ --(advertise-address | secure-port | external-hostname | anonymous-auth
          | token-auth-file | etcd-(servers.*|.+file) | peer-.+ | proxy-client-.+ | .+-endpoint
          | requestheader-allowed-names | kubelet-(client-.+|certificate-authority|port))
        | etcd\ --(name | .+-(urls|dir|file) | initial-(cluster.*|corrupt-check) | discovery.*
          | .*auto-tls | .+-allowed-.+ | force-new-cluster | auth-token | experimental-watch-.+)
        | kubelet\ --(node-ip | hostname-override | provider-id | .+-endpoint | root-dir | pod-cidr
          | cluster-(dns|domain) | resolv-conf | address | port | healthz-.+ | config(-dir)?)
    """,
    "ignored, because they depend on the real hosts": r"""
        \w+Cgroups? | cgroupRoot | cgroupsPerQOS | enforceNodeAllocatable | memorySwap\..+
        | reserved(SystemCPUs|Memory) | (cpu|memory)ManagerPolicy\w* | winkernel\..+
        | kubelet\ --(.*cgroup(s|s-per-qos|-root)? | enforce-node-allocatable | reserved-.+
          | protect-kernel-defaults | (cpu|memory)-manager-policy.* | image-credential-provider-.+)
    """,
    "ignored, because a lab has no cloud (see --addon cloud-controller)": r"\w+\ --cloud-.+",
}
# A setting that needs confirmation, as `NAME=VALUE`: it has a file, a URL or an address.
_EXTERNAL = re.compile(
    r"--oidc-|tracing.*=|(-file|config)=|=/|://(?!kubernetes\.default[\w.]*(,|$))|\d(\.\d+){3}"
)
# List items that stop the API server unless the given flag names their configuration file.
NEED_FILES = {
    ("authorization-mode", "Webhook"): "authorization-webhook-config-file",
    ("authorization-mode", "ABAC"): "authorization-policy-file",
    ("enable-admission-plugins", "EventRateLimit"): "admission-control-config-file",
    ("enable-admission-plugins", "ImagePolicyWebhook"): "admission-control-config-file",
}


def reason(name: str, value: object) -> str:
    """Return why a lab does not apply a setting as it is, or "" if it does."""
    for pattern, allowed in _PORTABLE.items():
        if re.fullmatch(pattern, name):
            return "" if re.fullmatch(allowed, str(value), re.IGNORECASE) else REPLACED
    for text, names in _REASONS.items():
        if re.fullmatch(names, name, re.VERBOSE):
            return text
    can_point_outside = " --" in name or name in {"staticPodURL", "tracing.endpoint"}
    if can_point_outside and _EXTERNAL.search(f"{name}={value}"):
        return UNCONFIRMED
    return ""
