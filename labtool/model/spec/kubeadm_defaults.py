"""Recognizes the values that kubeadm writes for a cluster that nobody has configured.

They are not the user's settings, so a lab neither applies nor reports them. A zero means "unset"
for the fields that are listed here. kubeadm writes null for those in which it has a meaning.
Source: kubeadm, `config print init-defaults` and cmd/kubeadm/app/componentconfigs.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from labtool.model.spec import networks

# The key of kube-proxy's ConfigMap that only points to the API server.
KUBE_PROXY_KUBECONFIG = "kubeconfig.conf"


def _all(value: str, names: str) -> dict[str, tuple[str, ...]]:
    return dict.fromkeys(names.split(), (value,))


_LOGGING = _all(
    "0",
    """
    logging.flushFrequency logging.verbosity
    logging.options.json.infoBufferSize logging.options.text.infoBufferSize
    """,
)
# The values of each field as text, by the kind of its document.
_VALUES: dict[str, dict[str, tuple[str, ...]]] = {
    "ClusterConfiguration": {
        "caCertificateValidityPeriod": ("87600h0m0s",),
        "certificateValidityPeriod": ("8760h0m0s",),
    },
    "KubeletConfiguration": {
        **_LOGGING,
        **_all(
            "0s",
            """
            authentication.webhook.cacheTTL authorization.webhook.cacheAuthorizedTTL
            authorization.webhook.cacheUnauthorizedTTL cpuManagerReconcilePeriod
            evictionPressureTransitionPeriod fileCheckFrequency httpCheckFrequency
            imageMaximumGCAge imageMinimumGCAge nodeStatusReportFrequency
            nodeStatusUpdateFrequency runtimeRequestTimeout shutdownGracePeriod
            shutdownGracePeriodCriticalPods streamingConnectionIdleTimeout syncFrequency
            volumeStatsAggPeriod
            """,
        ),
        **_all("true", "authentication.webhook.enabled rotateCertificates"),
        "authentication.anonymous.enabled": ("false",),
        "authentication.x509.clientCAFile": ("/etc/kubernetes/pki/ca.crt",),
        "authorization.mode": ("Webhook",),
        "cgroupDriver": ("systemd",),
        "healthzBindAddress": ("127.0.0.1",),
        "healthzPort": ("10248",),
        "resolvConf": ("/run/systemd/resolve/resolv.conf",),
        "staticPodPath": ("/etc/kubernetes/manifests",),
    },
    "KubeProxyConfiguration": {
        **_LOGGING,
        **_all("0", "clientConnection.burst clientConnection.qps"),
        **_all(
            "0s",
            """
            configSyncPeriod conntrack.udpStreamTimeout conntrack.udpTimeout iptables.minSyncPeriod
            iptables.syncPeriod ipvs.minSyncPeriod ipvs.syncPeriod ipvs.tcpFinTimeout
            ipvs.tcpTimeout ipvs.udpTimeout nftables.minSyncPeriod nftables.syncPeriod
            """,
        ),
        **_all(
            "false",
            """
            bindAddressHardFail conntrack.tcpBeLiberal enableProfiling iptables.masqueradeAll
            nftables.masqueradeAll winkernel.enableDSR winkernel.forwardHealthCheckVip
            """,
        ),
        "bindAddress": ("0.0.0.0", "::"),  # noqa: S104 - only compared
        "clientConnection.kubeconfig": ("/var/lib/kube-proxy/kubeconfig.conf",),
        # Stock labs set these, and so does every other lab.
        "conntrack.maxPerCore": ("0",),
        "nodePortAddresses": ("0.0.0.0/0", "::/0", "0.0.0.0/0,::/0", "::/0,0.0.0.0/0"),
    },
}


def values(kind: str, document: Mapping[Any, Any], networking: Any) -> dict[str, tuple[str, ...]]:
    """Return the default values of a document's fields, given the cluster's `networking`."""
    network = networking if isinstance(networking, dict) else {}
    defaults = dict(_VALUES.get(kind, {}))
    if kind == "KubeletConfiguration":
        defaults["clusterDomain"] = (str(network.get("dnsDomain") or "cluster.local"),)
        defaults["clusterDNS"] = _dns_addresses(str(network.get("serviceSubnet") or "10.96.0.0/12"))
    if kind == "KubeProxyConfiguration":
        defaults["clusterCIDR"] = (str(network.get("podSubnet")),)
        if document.get("mode") != "ipvs":  # in that mode, a lab's own value is true
            defaults["ipvs.strictARP"] = ("false",)
    return defaults


def _dns_addresses(services: str) -> tuple[str, ...]:
    """Return the tenth address of the first Service CIDR, which kubeadm gives to CoreDNS."""
    with suppress(ValueError, IndexError):
        return (str(ipaddress.ip_network(networks.parts(services)[0], strict=False)[10]),)
    return ()
