"""Lists the components that read each PKI file, and whether they reload it when it changes.

The reload behaviour comes from the source code of Kubernetes 1.37 and etcd 3.7. TLS handshakes in
tests/e2e/operations/test_certs.py confirm it, and docs/labs/certs.md shows it as a table.
"""

from __future__ import annotations

from enum import Enum, auto

from labtool.model.pki.cert_specs import KUBELET_PKI, PKI


class Reads(Enum):
    """When a component reads a file."""

    ON_CHANGE = auto()  # reloads the file when it changes
    AT_STARTUP = auto()  # reads the file only at startup


_APISERVER, _KCM = "kube-apiserver", "kube-controller-manager"

# Each file's readers: the names in labtool.model.plan.components, or `kubectl` or `etcdctl`.
USES: dict[str, dict[str, Reads]] = {
    # k8s.io/apiserver, pkg/server/dynamiccertificates/dynamic_serving_content.go
    f"{PKI}/apiserver.crt": {_APISERVER: Reads.ON_CHANGE},
    # client-go, transport/cert_rotation.go: each handshake, and open connections within 5 minutes
    f"{PKI}/apiserver-kubelet-client.crt": {_APISERVER: Reads.ON_CHANGE},
    # k8s.io/apiserver, pkg/server/dynamiccertificates
    f"{PKI}/front-proxy-client.crt": {_APISERVER: Reads.ON_CHANGE},
    # etcd, client/pkg/transport/listener.go: GetCertificate or GetClientCertificate, each handshake
    f"{PKI}/apiserver-etcd-client.crt": {_APISERVER: Reads.ON_CHANGE},
    f"{PKI}/etcd/server.crt": {"etcd": Reads.ON_CHANGE},
    f"{PKI}/etcd/peer.crt": {"etcd": Reads.ON_CHANGE},
    f"{PKI}/etcd/healthcheck-client.crt": {"etcdctl": Reads.ON_CHANGE},
    # ReloadKubeletServerCertificateFile, since 1.31
    f"{KUBELET_PKI}/kubelet.crt": {"kubelet": Reads.ON_CHANGE},
    # client-go, util/certificate
    f"{KUBELET_PKI}/kubelet-client-current.pem": {"kubelet": Reads.AT_STARTUP},
    # client-go, tools/clientcmd: each process reads the data inside a kubeconfig once
    "/etc/kubernetes/admin.conf": {"kubectl": Reads.ON_CHANGE, "kube-vip": Reads.AT_STARTUP},
    "/etc/kubernetes/super-admin.conf": {"kubectl": Reads.ON_CHANGE},
    "/etc/kubernetes/controller-manager.conf": {_KCM: Reads.AT_STARTUP},
    "/etc/kubernetes/scheduler.conf": {"kube-scheduler": Reads.AT_STARTUP},
    "/etc/kubernetes/kubelet.conf": {"kubelet": Reads.AT_STARTUP},
    f"{PKI}/ca.crt": {
        # The API server trusts a new CA for clients immediately, but for kubelets only after 5
        # minutes (client-go, transport/ca_rotation.go).
        _APISERVER: Reads.AT_STARTUP,
        _KCM: Reads.AT_STARTUP,  # cmd/kube-controller-manager/app/certificates.go: --root-ca-file
        "kubelet": Reads.ON_CHANGE,  # ReloadKubeletClientCAFile, since 1.36
    },
    # etcd, client/pkg/transport/listener.go: ClientCAs and RootCAs
    f"{PKI}/etcd/ca.crt": {"etcd": Reads.AT_STARTUP, _APISERVER: Reads.AT_STARTUP},
    # k8s.io/apiserver, pkg/server/dynamiccertificates/dynamic_cafile_content.go
    f"{PKI}/front-proxy-ca.crt": {_APISERVER: Reads.ON_CHANGE, _KCM: Reads.ON_CHANGE},
    # client-go, util/keyutil
    f"{PKI}/sa.pub": {_APISERVER: Reads.AT_STARTUP},
    f"{PKI}/sa.key": {_APISERVER: Reads.AT_STARTUP, _KCM: Reads.AT_STARTUP},
    # HAProxy reads all files when it starts.
    "/etc/haproxy/ca.crt": {"haproxy": Reads.AT_STARTUP},
}


def read_at_start(component: str) -> tuple[str, ...]:
    """Return the files that a component reads only at startup."""
    return tuple(path for path, uses in USES.items() if uses.get(component) is Reads.AT_STARTUP)
