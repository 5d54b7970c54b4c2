"""Faults in files, settings and API objects that only the checks notice.

They affect no running component, so they can all be injected at once.
"""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import MASTERS, Batch, Fault, Step, expect_on_nodes

REAPPLY = "kc apply --validate=false -R -f /etc/kubernetes/addons"
UNKNOWN_PEER_URL = "https://192.0.2.1:2380"
_SHIFT_CLOCK = """
cat >/usr/local/sbin/python3 <<'DONE'
#!/usr/bin/python3
import sys, time
time.time = lambda real=time.time: real() - 60
exec(sys.argv[sys.argv.index("-c") + 1])
DONE
chmod 755 /usr/local/sbin/python3
"""
_SWAP = r"""
printf 'Filename Type Size Used Priority\n/dev/none partition 1000 0 -2\n' >/root/swaps
mount --bind /root/swaps /proc/swaps
edit /var/lib/kubelet/config.yaml '/^failSwapOn:/d'
"""
_DRIVER = "/^cgroupDriver:/ { s/cgroupfs/other/; s/systemd/cgroupfs/; s/other/systemd/ }"
# Nothing queries this zone, so CoreDNS keeps working.
_LOOPING_ZONE = r"s/^\( *\)\.:53 {/\1looping.test:53 {\n\1    forward . 127.0.0.1\n\1}\n&/"
_ADMIN = "/etc/kubernetes/admin.conf"
_ETCD_CLIENT = "$PKI/apiserver-etcd-client"
_ISSUE_WITHOUT_SAN = """
issue $PKI/apiserver.crt $PKI/ca /CN=kube-apiserver 365 \
  "$(names $PKI/apiserver.crt DNS:kubernetes.default)"
"""
_SERVED_CERTIFICATE = (
    "openssl s_client -connect $ADDRESS:6443 </dev/null | openssl x509 -noout -text"
)


def _edit_config_map(namespace: str, name: str, sed: str) -> str:
    """Return a command that edits a ConfigMap. `REAPPLY` reverts it."""
    get = f"kc -n {namespace} get configmap {name} -o yaml"
    return f"{get} | sed '{sed}' | kc replace -f -"


_HOSTS = (
    Fault(
        "the hostname is wrong",
        (Step("lb1", "hostname other", "hostname lb1"),),
        {"HOST-HOSTNAME[lb1]": "the hostname is other, not lb1"},
    ),
    Fault(
        "a systemd unit has failed",
        (
            Step(
                "lb1",
                "systemd-run --quiet --unit=labtool-break false",
                "systemctl reset-failed labtool-break",
                wait="soon 10 systemctl is-failed labtool-break",
            ),
        ),
        {"HOST-UNITS[lb1]": "failed units on lb1: labtool-break.service"},
    ),
    Fault(
        "two nodes have the same machine-id",
        tuple(
            Step(
                node,
                "keep /etc/machine-id; echo 0123456789abcdef0123456789abcdef >/etc/machine-id",
                "back /etc/machine-id",
            )
            for node in ("lb1", "m3")
        ),
        {"HOST-MACHINE-ID": "m3 and lb1 have the same machine-id"},
    ),
    Fault(
        # The node shares the host's clock, so the fault shifts the time that Python reports.
        "the clock is a minute behind",
        (Step("lb1", _SHIFT_CLOCK, "rm /usr/local/sbin/python3"),),
        {"HOST-TIME[lb1]": "the clock of lb1 is .* s behind"},
    ),
    Fault(
        "swap is on and the kubelet does not allow it",
        (Step("m2", _SWAP, "umount /proc/swaps; back /var/lib/kubelet/config.yaml"),),
        {"HOST-SWAP[m2]": "swap is on and failSwapOn is not false"},
    ),
    Fault(
        "resolv.conf has a loopback name server",
        (
            Step(
                "m1",
                "keep /etc/kubernetes/resolv.conf\n"
                "echo nameserver 127.0.0.53 >>/etc/kubernetes/resolv.conf",
                "back /etc/kubernetes/resolv.conf",
            ),
        ),
        {
            "HOST-RESOLV[m1]": (
                "resolv.conf lists nameserver 127.0.0.53, which causes a CoreDNS forwarding loop"
            )
        },
    ),
)
_KEYS = (
    Fault(
        "a private key is world-readable",
        (Step("m1", "chmod 644 $PKI/apiserver.key", "chmod 600 $PKI/apiserver.key"),),
        {"PKI-KEY-MODES[m1]": "owned by root with mode 0600: .*/pki/apiserver.key"},
    ),
    Fault(
        "a kubeconfig is world-readable",
        (Step("m2", f"chmod 644 {_ADMIN}", f"chmod 600 {_ADMIN}"),),
        {"PKI-KUBECONFIG-MODES[m2]": "owned by root with mode 0600: /etc/kubernetes/admin.conf"},
    ),
    Fault(
        "a certificate has the wrong common name",
        (
            Step(
                "m1",
                "issue $PKI/front-proxy-client.crt $PKI/front-proxy-ca /CN=nobody 365",
                "back $PKI/front-proxy-client.crt",
            ),
        ),
        {
            "PKI-CHAIN[m1]": "front-proxy-client.crt has common name 'nobody'",
            "APISERVER-FRONT-PROXY[m1]": "does not trust X-Remote-User from the front proxy",
        },
    ),
    Fault(
        "a certificate expires tomorrow",
        (
            Step(
                "m2",
                f"issue {_ETCD_CLIENT}.crt $PKI/etcd/ca /CN=kube-apiserver-etcd-client 1",
                f"back {_ETCD_CLIENT}.crt",
            ),
        ),
        {"PKI-EXPIRY[m2]": "apiserver-etcd-client.crt on m2 expires in 1 days"},
    ),
    Fault(
        "a key does not match its certificate",
        (
            Step(
                "m2",
                "keep $PKI/front-proxy-ca.key; cat $PKI/ca.key >$PKI/front-proxy-ca.key",
                "back $PKI/front-proxy-ca.key",
            ),
        ),
        {"PKI-PAIRS[m2]": "do not match: /etc/kubernetes/pki/front-proxy-ca.crt"},
    ),
    Fault(
        "a kubeconfig is for the wrong user",
        (
            Step(
                "m2",
                "keep /etc/kubernetes/super-admin.conf\n"
                "cat /etc/kubernetes/admin.conf >/etc/kubernetes/super-admin.conf",
                "back /etc/kubernetes/super-admin.conf",
            ),
        ),
        {"PKI-KUBECONFIGS[m2]": "super-admin.conf is for user 'kubernetes-admin'"},
    ),
    Fault(
        "a kubeconfig is missing",
        (
            Step(
                "m3",
                "mv /etc/kubernetes/scheduler.conf $kept/",
                "mv $kept/scheduler.conf /etc/kubernetes/",
            ),
        ),
        {
            "PKI-KUBECONFIGS[m3]": "/etc/kubernetes/scheduler.conf is missing on m3",
            "KUBEADM-CERTS[m3]": "kubeadm on m3 reports missing",
        },
    ),
    Fault(
        "one node trusts an extra CA",
        (
            Step(
                "m3",
                "keep $PKI/front-proxy-ca.crt; cat $PKI/etcd/ca.crt >>$PKI/front-proxy-ca.crt",
                "back $PKI/front-proxy-ca.crt",
            ),
        ),
        {"PKI-ONE-CA": "front-proxy-ca.crt differs on m3"},
    ),
    Fault(
        "one node trusts an extra service account key",
        (
            Step(
                "m2",
                "keep $PKI/sa.pub\n"
                "openssl pkey -in $PKI/front-proxy-client.key -pubout >>$PKI/sa.pub",
                "back $PKI/sa.pub",
            ),
        ),
        {"PKI-SERVICE-ACCOUNT": "sa.pub differs on m2"},
    ),
    Fault(
        "the API server certificate lacks a SAN",
        (
            Step(
                "m1",
                _ISSUE_WITHOUT_SAN,
                "back $PKI/apiserver.crt",
                wait=f"soon 90 '! {_SERVED_CERTIFICATE} | grep -q DNS:kubernetes.default,'",
                healed=f"soon 90 '{_SERVED_CERTIFICATE} | grep -q DNS:kubernetes.default,'",
            ),
        ),
        {"APISERVER-CERT[m1]": "kube-apiserver on m1 has no SAN for kubernetes.default$"},
    ),
    Fault(
        "the etcd certificates lack a SAN",
        (
            Step(
                "m3",
                "issue $PKI/etcd/server.crt $PKI/etcd/ca /CN=m3 365 "
                '"$(names $PKI/etcd/server.crt DNS:localhost)"\n'
                "issue $PKI/etcd/peer.crt $PKI/etcd/ca /CN=m3 365 "
                '"$(names $PKI/etcd/peer.crt DNS:m3)"',
                "back $PKI/etcd/server.crt $PKI/etcd/peer.crt",
            ),
        ),
        {
            "ETCD-SERVER-CERT[m3]": "on port 2379 of m3 has no SAN for localhost",
            "ETCD-PEER-CERT[m3]": "on port 2380 of m3 has no SAN for m3",
        },
    ),
    Fault(
        "the kubelet's client certificate is not a symlink",
        (
            Step(
                "m3",
                "f=/var/lib/kubelet/pki/kubelet-client-current.pem\n"
                'readlink -f $f >/root/linked; cp --remove-destination "$(cat /root/linked)" $f',
                'ln -sf "$(cat /root/linked)" /var/lib/kubelet/pki/kubelet-client-current.pem',
            ),
        ),
        {
            "KUBELET-ROTATION[m3]": (
                "kubelet-client-current.pem is not a symlink to the current certificate"
            )
        },
    ),
)
_COMPONENTS = (
    Fault(
        "the HAProxy unit is disabled",
        (Step("lb1", "systemctl disable -q haproxy", "systemctl enable -q haproxy"),),
        {"LB-UNIT[lb1]": "haproxy.service on lb1 is disabled, not enabled"},
    ),
    Fault(
        "HAProxy has a short timeout and skips TLS verification",
        (
            Step(
                "lb1",
                "edit /etc/haproxy/haproxy.cfg 's/timeout server .*/timeout server 50s/' "
                "'s/verify required/verify none/'",
                "back /etc/haproxy/haproxy.cfg",
            ),
        ),
        {
            "LB-TIMEOUTS[lb1]": "closes idle connections too early: timeout server$",
            "LB-CHECK[lb1]": "health check is missing 'verify required'",
        },
    ),
    Fault(
        "the kubelet unit is disabled",
        (Step("m1", "systemctl disable -q kubelet", "systemctl enable -q kubelet"),),
        {"KUBELET-UNIT[m1]": "kubelet.service on m1 is disabled"},
    ),
    Fault(
        "the kubelet and containerd use different cgroup drivers",
        (
            Step(
                "m3",
                f"edit /var/lib/kubelet/config.yaml '{_DRIVER}'",
                "back /var/lib/kubelet/config.yaml",
            ),
        ),
        {
            "RUNTIME-CGROUP-DRIVER[m3]": "kubelet uses (cgroupfs|systemd), containerd",
            "KUBEADM-KUBELET-CONFIG": "on m3 differs from kubelet-config: cgroupDriver",
        },
    ),
    Fault(
        "the sandbox image is wrong",
        (
            Step(
                "m1",
                "edit /etc/containerd/config.toml 's|pause:[0-9.]*|pause:3.1|'",
                "back /etc/containerd/config.toml",
            ),
        ),
        {"RUNTIME-SANDBOX[m1]": "containerd on m1 lacks its sandbox image .*pause:3.1"},
    ),
    Fault(
        "etcd's data directory is world-readable",
        (Step("m2", "chmod 755 /var/lib/etcd", "chmod 700 /var/lib/etcd"),),
        {"ETCD-DATA[m2]": "/var/lib/etcd on m2 has mode 0755"},
    ),
    Fault(
        "etcd has an unknown member",
        (
            Step(
                "m1",
                f"member member add ghost --learner --peer-urls={UNKNOWN_PEER_URL}",
                f"member member remove $(member member list"
                f" | grep {UNKNOWN_PEER_URL} | cut -d, -f1)",
            ),
        ),
        {
            **expect_on_nodes(
                "ETCD-MEMBERS", "the member list on {} is , m1, m2, m3, not m1, m2, m3"
            ),
            "ETCD-ODD": "etcd has 4 members",
        },
    ),
    Fault(
        "the audit log is world-readable",
        (
            Step(
                "m3",
                "chmod 644 /var/log/kubernetes/audit/audit.log",
                "chmod 600 /var/log/kubernetes/audit/audit.log",
            ),
        ),
        {"APISERVER-AUDIT-FILE[m3]": "audit.log on m3 has mode 0644"},
    ),
    Fault(
        "one node has a different encryption key",
        (
            Step(
                "m3",
                # The secret is random, so the edit must also change one that already starts with Q.
                "edit $PKI/encryption-config.yaml "
                "'s/secret: Q/secret: R/;t;s/secret: ./secret: Q/'",
                "back $PKI/encryption-config.yaml",
            ),
        ),
        {
            "APISERVER-ENCRYPTION-SAME": (
                "the encryption configuration on m3 differs from the other nodes"
            )
        },
    ),
)
_OBJECTS = (
    Fault(
        "flannel's network differs from the pod CIDR",
        (
            Step(
                "m1",
                _edit_config_map(
                    "kube-flannel",
                    "kube-flannel-cfg",
                    's#"Network": "[^"]*"#"Network": "10.99.0.0/16"#',
                ),
                REAPPLY,
            ),
        ),
        expect_on_nodes("CNI-FLANNEL-CIDR", "flannel's Network is 10.99.0.0/16", MASTERS),
    ),
    Fault(
        "CoreDNS forwards a zone to itself",
        (Step("m1", _edit_config_map("kube-system", "coredns", _LOOPING_ZONE), REAPPLY),),
        {"DNS-LOOP": "CoreDNS forwards to itself: 127.0.0.1"},
    ),
    Fault(
        "kubeadm-config has the wrong version",
        (
            Step(
                "m1",
                _edit_config_map(
                    "kube-system",
                    "kubeadm-config",
                    "s/kubernetesVersion: .*/kubernetesVersion: v1.9.0/",
                ),
                REAPPLY,
            ),
        ),
        {"KUBEADM-CONFIG": "kubernetesVersion in kubeadm-config is v1.9.0, expected v"},
    ),
    Fault(
        "joining nodes cannot read cluster-info",
        (
            Step(
                "m1",
                "kc -n kube-public delete rolebinding kubeadm:bootstrap-signer-clusterinfo",
                REAPPLY,
            ),
        ),
        {"KUBEADM-CLUSTER-INFO": "anonymous clients cannot read cluster-info"},
    ),
    Fault(
        "bootstrap tokens cannot request certificates",
        (Step("m1", "kc delete clusterrolebinding kubeadm:kubelet-bootstrap", REAPPLY),),
        {
            "KUBEADM-TOKEN": (
                "group system:bootstrappers:.* is not allowed to create certificatesigning"
            )
        },
    ),
    Fault(
        "joining nodes cannot get Nodes",
        (Step("m1", "kc delete clusterrolebinding kubeadm:get-nodes", REAPPLY),),
        {"KUBEADM-RBAC": "default-node-token is not allowed to get nodes"},
    ),
)
BATCH = Batch("files", (*_HOSTS, *_KEYS, *_COMPONENTS, *_OBJECTS))

_STRAY_CA_KEY = "$PKI/front-proxy-ca.key"
WORKER = Batch(
    "worker",
    (
        Fault(
            "a worker has a CA key",
            (
                Step(
                    "w1",
                    "umask 077; "
                    f"openssl ecparam -genkey -name prime256v1 -noout -out {_STRAY_CA_KEY}",
                    f"rm {_STRAY_CA_KEY}",
                ),
            ),
            {"PKI-CA-KEYS[w1]": "w1 must not have /etc/kubernetes/pki/front-proxy-ca.key"},
        ),
    ),
    only=("PKI", "HOST", "PORTS"),
)
