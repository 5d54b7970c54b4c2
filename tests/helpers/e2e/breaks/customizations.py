"""Common manual changes that leave a cluster working, so that no check may fail.

`BATCH` is for a `1-master-1-worker` lab and `HARDENED` for a `1-node` lab. Neither is reverted.
"""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_KUBELET = "/var/lib/kubelet/config.yaml"
_API = "$MANIFESTS/kube-apiserver.yaml"
_SCHEDULER = "$MANIFESTS/kube-scheduler.yaml"
_MANAGER = "$MANIFESTS/kube-controller-manager.yaml"
_ALL_ADDRESSES = "'s|--bind-address=127.0.0.1|--bind-address=0.0.0.0|'"
_POD_SECURITY = """
cat >$PKI/admission.yaml <<END
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
- name: PodSecurity
  configuration:
    apiVersion: pod-security.admission.config.k8s.io/v1
    kind: PodSecurityConfiguration
    defaults: {enforce: restricted}
    exemptions: {namespaces: [kube-system, kube-flannel]}
END
"""
_SECOND_SCHEDULER = r"""
cat >/root/second.yaml <<END
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
clientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf}
profiles: [{schedulerName: second}]
END
cp $MANIFESTS/kube-scheduler.yaml /root/pod.yaml
edit /root/pod.yaml 's/name: kube-scheduler/name: second/' s/10259/10260/ /component:/d \
  's|--leader-elect=.*|--leader-elect=false\n    - --secure-port=10260\n    - --config=/second|' \
  's|^    volumeMounts:|&\n    - {name: config, mountPath: /second}|' \
  's|^  volumes:|&\n  - {name: config, hostPath: {path: /root/second.yaml}}|'
cp /root/pod.yaml $MANIFESTS/second.yaml
"""
_AUDIT_POLICY = """
cat >/etc/kubernetes/audit/policy.yaml <<END
apiVersion: audit.k8s.io/v1
kind: Policy
rules: [{level: Metadata, resources: [{resources: [secrets]}]}]
END
"""
_USER_NAMESPACE = """
kc -n default create quota small --hard=pods=1
kc -n default create -f - <<END
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}
END
"""


def _add_flags(component: str, *flags: str) -> str:
    lines = "".join(rf"\n    - --{flag}" for flag in flags)
    return f"edit $MANIFESTS/{component}.yaml 's|^    - {component}$|&{lines}|'"


def _edit_config_map(name: str, *seds: str, namespace: str = "kube-system") -> str:
    get = f"kc -n {namespace} get configmap {name} -o yaml"
    return f"{get} | sed '{'; '.join(seds)}' | kc replace -f -"


_ON_M1 = {
    "a quota and a default-deny policy": _USER_NAMESPACE,
    "a label and a taint": "kc label node w1 disk=ssd; kc taint node m1 a=b:PreferNoSchedule",
    "a cordoned control-plane node": "kc cordon m1",
    "one CoreDNS replica that logs queries, without loop detection": (
        _edit_config_map("coredns", "s/^\\( *\\)loop$/\\1log/")
        + "\nkc -n kube-system scale deployment coredns --replicas=1"
    ),
    "kube-proxy in iptables mode, with metrics on another port": (
        _edit_config_map(
            "kube-proxy",
            "s/mode: nftables/mode: iptables/",
            "s/127.0.0.1:10249/0.0.0.0:11249/",
        )
        + "\nkc -n kube-system delete pod -l k8s-app=kube-proxy --wait=false"
    ),
    "a second scheduler": _SECOND_SCHEDULER,
    "controllers on all addresses": (
        f"edit {_SCHEDULER} {_ALL_ADDRESSES}; edit {_MANAGER} {_ALL_ADDRESSES}"
    ),
    "public scheduler metrics": _add_flags(
        "kube-scheduler", "authorization-always-allow-paths=/healthz,/livez,/readyz,/metrics"
    ),
    "the controller manager on another port": (
        f"edit {_MANAGER} s/10257/11257/\n"
        + _add_flags("kube-controller-manager", "secure-port=11257")
    ),
    "no CronJob controller": (f"edit {_MANAGER} 's/--controllers=[^\"]*/&,-cronjob-controller/'"),
    "etcd metrics on all addresses": (
        "edit $MANIFESTS/etcd.yaml 's|http://127.0.0.1:2381|http://0.0.0.0:2381|'"
    ),
    "TLS 1.3, another NodePort range and no LimitRanger": _add_flags(
        "kube-apiserver",
        "tls-min-version=VersionTLS13",
        "service-node-port-range=20000-22767",
        "disable-admission-plugins=LimitRanger",
    ),
    "restricted pods by default": _POD_SECURITY
    + _add_flags(
        "kube-apiserver", "admission-control-config-file=/etc/kubernetes/pki/admission.yaml"
    ),
    "kubeadm's anonymous authentication": f"edit {_API} /--authentication-config=/d",
    "another audit log, without rotation": (
        f"edit {_API} 's|audit/audit.log|audit/api.log|' /--audit-log-max/d"
    ),
    "an audit policy for Secrets only": _AUDIT_POLICY,
    "no encryption of new Secrets": (
        "edit $PKI/encryption-config.yaml '/- identity/d' "
        r"'s/^\( *\)providers:/&\n\1- identity: {}/'"
    ),
    "a certificate for 30 days, with another SAN": (
        'issue $PKI/apiserver.crt $PKI/ca /CN=api 30 "$(names $PKI/apiserver.crt),DNS:api.test"'
    ),
    "stricter file modes": "chmod 400 $PKI/*.key /etc/kubernetes/scheduler.conf",
}
_ON_W1 = {
    "kubelet settings for one node": (
        f"edit {_KUBELET} 's/100Mi/50Mi/' 's/^syncFrequency:.*/maxPods: 90/' "
        "'s/^healthzPort:.*/healthzPort: 11248/' 's|^resolvConf:.*|resolvConf: /etc/pods.conf|'\n"
        "cp /etc/kubernetes/resolv.conf /etc/pods.conf"
    ),
    "reserved resources": (
        "echo KUBELET_EXTRA_ARGS=--kube-reserved=cpu=100m,memory=100Mi >/etc/default/kubelet"
    ),
    "a second runtime handler and a registry mirror": """
cat >>/etc/containerd/config.toml <<END
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.second]
  runtime_type = 'io.containerd.runc.v2'
END
edit /etc/containerd/config.toml "/sandbox =/ s/\\"/'/g"
mkdir -p /etc/containerd/certs.d/mirror.test
echo '[host."http://127.0.0.1:4444"]' >/etc/containerd/certs.d/mirror.test/hosts.toml
systemctl restart containerd
""",
    "the user's own server": (
        "mkdir /srv/empty; systemd-run --quiet python3 -m http.server 4444 --directory /srv/empty"
    ),
}
_IN_EFFECT = """
api_ready 120
soon 90 'curl -skf https://$ADDRESS:10259/metrics'
soon 90 'curl -skf https://127.0.0.1:10260/healthz'
soon 90 'curl -skf https://$ADDRESS:11257/healthz'
soon 90 'curl -sf http://$ADDRESS:2381/readyz'
for node in $M1 $W1; do soon 120 "curl -s http://$node:11249/proxyMode | grep -q iptables"; done
soon 90 'fresh kube-scheduler none && fresh kube-controller-manager none'
"""

BATCH = Batch(
    "customizations",
    (
        *(Fault(name, (Step("m1", script),), {}) for name, script in _ON_M1.items()),
        *(Fault(name, (Step("w1", script),), {}) for name, script in _ON_W1.items()),
    ),
    restart=(
        Step("m1", "restart_pod etcd kube-scheduler kube-controller-manager" + _IN_EFFECT),
        Step("w1", "restart_unit kubelet; soon 60 'curl -sf http://127.0.0.1:11248/healthz'"),
    ),
)

_SCHEDULER_CONFIG = rf"""
cat >/etc/kubernetes/scheduler.yaml <<END
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
clientConnection: {{kubeconfig: /etc/kubernetes/scheduler.conf}}
leaderElection: {{resourceName: my-scheduler, leaseDuration: 60s, renewDeadline: 50s}}
END
edit {_SCHEDULER} 's|--leader-elect=.*|--config=/config|' \
  's|^    volumeMounts:|&\n    - {{name: config, mountPath: /config}}|' \
  's|^  volumes:|&\n  - {{name: config, hostPath: {{path: /etc/kubernetes/scheduler.yaml}}}}|'
"""
_LEASE_ACCESS = """
kc -n kube-system create role leases --verb=get,create,update --resource=leases
kc -n kube-system create rolebinding leases --role=leases \
  --user=system:kube-scheduler --user=system:kube-controller-manager
"""
_CIPHERS = (
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,"
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
)
_EVENT_RATE_LIMIT = """
cat >$PKI/admission.yaml <<END
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
- name: EventRateLimit
  configuration:
    apiVersion: eventratelimit.admission.k8s.io/v1alpha1
    kind: Configuration
    limits: [{type: Server, qps: 50, burst: 100}]
END
"""
_HARDENING = {
    "another endpoint for joining nodes": "\n".join(
        (
            _edit_config_map("kubeadm-config", r"s/\(controlPlaneEndpoint:\).*/\1 m1:6443/"),
            _edit_config_map(
                "cluster-info",
                r"s|server: https://[0-9.]*|server: https://m1|",
                namespace="kube-public",
            ),
        )
    ),
    "another endpoint in the node's kubeconfigs": (
        "for name in admin kubelet scheduler controller-manager; do\n"
        "edit /etc/kubernetes/$name.conf 's|server: .*|server: https://localhost:6443|'; done"
    ),
    "renamed and longer leader Leases": _LEASE_ACCESS
    + _SCHEDULER_CONFIG
    + _add_flags(
        "kube-controller-manager",
        "leader-elect-resource-name=my-manager",
        "leader-elect-lease-duration=60s",
        "leader-elect-renew-deadline=50s",
    ),
    "no anonymous requests, with TCP probes": (
        f"edit {_API} 's/--authentication-config=.*/--anonymous-auth=false/' "
        "s/httpGet:/tcpSocket:/ '/path: .livez/d' '/path: .readyz/d' /scheme:/d"
    ),
    # AlwaysPullImages is omitted, because no pod would start without access to the registry.
    "the CIS benchmark's settings for the API server": _EVENT_RATE_LIMIT
    + _add_flags(
        "kube-apiserver",
        "enable-admission-plugins=DenyServiceExternalIPs,EventRateLimit",
        "admission-control-config-file=/etc/kubernetes/pki/admission.yaml",
        "service-account-extend-token-expiration=false",
        "request-timeout=300s",
        f"tls-cipher-suites={_CIPHERS}",
    ),
    "the CIS benchmark's file modes and owners": (
        "find $PKI -name '*.crt' -exec chmod 600 {} +; chown -R 999:999 /var/lib/etcd"
    ),
    "controllers on other ports and all addresses": "\n".join(
        (
            f"edit {_SCHEDULER} {_ALL_ADDRESSES} s/10259/11259/",
            f"edit {_MANAGER} {_ALL_ADDRESSES} s/10257/11257/",
            _add_flags("kube-scheduler", "secure-port=11259"),
            _add_flags(
                "kube-controller-manager", "secure-port=11257", "terminated-pod-gc-threshold=10"
            ),
        )
    ),
    "etcd on other client and metrics ports": (
        "edit $MANIFESTS/etcd.yaml s/:2379/:12379/g s/127.0.0.1:2381/0.0.0.0:2381/ s/2381/12381/\n"
        f"edit {_API} s/:2379/:12379/"
    ),
    "kubelet ports, limits and reservations": f"""
edit {_KUBELET} 's/^healthzPort:.*/healthzPort: 11248/' 's/^readOnlyPort:.*/readOnlyPort: 11255/'
cat >>{_KUBELET} <<END
tlsCipherSuites: [{_CIPHERS}]
seccompDefault: true
podPidsLimit: 4096
eventRecordQPS: 5
kubeReserved: {{cpu: 100m, memory: 100Mi}}
systemReserved: {{cpu: 100m, memory: 100Mi}}
END
""",
}
_HARDENING_IN_EFFECT = """
soon 120 'kc get --raw /readyz'
soon 90 'fresh my-scheduler none && fresh my-manager none'
soon 90 'curl -sf http://$ADDRESS:12381/readyz && curl -sf http://$ADDRESS:11255/healthz'
test "$(curl -sk -o /dev/null -w '%{http_code}' https://$ADDRESS:6443/readyz)" = 401
"""
# The lab must be created with this option, because a read-only port that is opened by hand fails.
HARDENED_OPTION = "--set=kubelet_config.readOnlyPort=10255"
HARDENED = Batch(
    "hardened",
    tuple(Fault(name, (Step("m1", script),), {}) for name, script in _HARDENING.items()),
    restart=(
        Step(
            "m1", "restart_pod etcd kube-scheduler kube-controller-manager" + _HARDENING_IN_EFFECT
        ),
    ),
)
