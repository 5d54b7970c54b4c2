# yamllint disable rule:line-length
# Failures recorded on real labs, for tests/unit/verify/test_causes.py. The test adds the failures of
# checks on stopped nodes. All other checks passed.
- situation: one control-plane node is off, and the kubelet of another was stopped
  stopped: {m2: 540}
  load: 10
  causes:
    - "m2 is off (stopped 9 min ago)"
    - "kubelet.service on m3 is inactive"
  failed:
    "HOST-MACHINE-ID": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "PORTS-OPEN[m3:10257]": {what: "kube-controller-manager (health and metrics) is not listening on tcp port 10257 on m3", kind: refused}
    "PORTS-OPEN[m3:10259]": {what: "kube-scheduler (health and metrics) is not listening on tcp port 10259 on m3", kind: refused}
    "PORTS-OPEN[m3:10250]": {what: "kubelet (kubelet API: logs, exec, metrics) is not listening on tcp port 10250 on m3", kind: refused}
    "PORTS-OPEN[m3:10248]": {what: "kubelet (health) is not listening on tcp port 10248 on m3", kind: refused}
    "KUBELET-UNIT[m3]": {what: "kubelet.service on m3 is inactive", kind: absent}
    "KUBELET-FLAGS[m3]": {what: "kubelet is not running on m3", kind: absent}
    "KUBELET-HEALTHZ[m3]": {what: "kubelet on m3 did not return 200 for http://127.0.0.1:10248/healthz", kind: refused}
    "KUBELET-LEASE[m3]": {what: "the last heartbeat of m3 is 274 s old"}
    "KUBELET-STATIC-PODS[m3]": {what: "timed out after 20 s waiting until static pod kube-apiserver-m3 is Ready", kind: timeout}
    "ETCD-LEADER": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "ETCD-ALARM": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "ETCD-HASH": {what: "failed to query all etcd members", kind: timeout}
    "LB-BACKENDS[lb1]": {what: "haproxy marked backend m2 as down: L4TOUT ", kind: timeout, peer: [kube-apiserver, m2]}
    "LB-SPREAD[lb1]": {what: "m2 received none of 9 new connections", peer: [kube-apiserver, m2]}
- situation: one control-plane node is off, on a busy host
  stopped: {m2: 1140}
  load: 37
  causes:
    - "m2 is off (stopped 19 min ago)"
    - "flannel on m1: no response over http from pod probe-m3 to 10.244.1.12:8080.
      Possible cause: this host is overloaded, with a load average of 37 per CPU"
  failed:
    "HOST-MACHINE-ID": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "PKI-ONE-CA": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "PKI-SERVICE-ACCOUNT": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "RUNTIME-CONTAINER[m1]": {what: "the API returned 503 for GET /api/v1/namespaces/labtool-verify/pods/probe-m1:8080/proxy/shell", kind: timeout}
    "KUBELET-EXEC[m1]": {what: "failed to open the exec stream to a pod", kind: timeout}
    "KUBELET-EXEC[m3]": {what: "failed to open the exec stream to a pod", kind: timeout}
    "KUBELET-PORT-FORWARD[m1]": {what: "pod probe-m1 did not respond on a forwarded port", kind: timeout}
    "KUBELET-READINESS": {what: "timed out after 25 s waiting until pod gated runs", kind: timeout}
    "ETCD-LEADER": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "ETCD-ALARM": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "ETCD-HASH": {what: "failed to query all etcd members", kind: timeout}
    "APISERVER-ENCRYPTION-SAME": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "LB-BACKENDS[lb1]": {what: "haproxy marked backend m2 as down: * L4TOUT ", kind: timeout, peer: [kube-apiserver, m2]}
    "LB-SPREAD[lb1]": {what: "m2 received none of 9 new connections", peer: [kube-apiserver, m2]}
    "SKEW-APISERVERS": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "SKEW-PROXY[m1]": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "SKEW-PROXY[m3]": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "SKEW-KUBECTL[m1]": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "SKEW-KUBECTL[m3]": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "KUBEADM-KUBELET-CONFIG": {what: "m2 (host causes-lab-m2) did not respond", kind: timeout, subject: [machine, m2]}
    "PROXY-BALANCE[m3]": {what: "API request timed out: GET /api/v1/namespaces/labtool-verify/pods/probe-m3:8080/proxy/dial", kind: timeout}
    "PROXY-ENDPOINTS": {what: "failed to open the exec stream to a pod", kind: timeout}
    "CNI-TCP[m3>m1]": {what: "no response over http from pod probe-m3 to 10.244.1.12:8080", kind: timeout}
    "CNI-UDP[m3>m1]": {what: "no response over udp from pod probe-m3 to 10.244.1.12:8081", kind: timeout}
    "CNI-FULL-SIZE[m1>m3]": {what: "the API returned 503 for GET /api/v1/namespaces/labtool-verify/pods/probe-m1:8080/proxy/shell", kind: timeout}
    "CNI-FULL-SIZE[m3>m1]": {what: "no response over udp from pod probe-m3 to 10.244.1.12:8081", kind: timeout}
    "CNI-SAME-NODE[m1]": {what: "no response over http from pod probe-m1 to 10.244.1.11:8080", kind: timeout}
    "CNI-NODE[m1]": {what: "pod probe-m1, from m1, did not return 200 for http://10.244.1.12:8080/hostname", kind: timeout, peer: ["", m1]}
    "CNI-NODE[m3]": {what: "pod probe-m1, from m3, did not return 200 for http://10.244.1.12:8080/hostname", kind: timeout, peer: ["", m1]}
    "CNI-SOURCE[m3>m1]": {what: "no response over http from pod probe-m3 to 10.244.1.12:8080", kind: timeout}
    "NETPOL-PORT[m1]": {what: "the API returned 503 for GET /api/v1/namespaces/labtool-verify/pods/probe-m1:8080/proxy/shell", kind: timeout}
    "NETPOL-POD[m1]": {what: "the API returned 503 for GET /api/v1/namespaces/labtool-verify/pods/probe-m1:8080/proxy/shell", kind: timeout}
    "NETPOL-NAMESPACE[m1]": {what: "the API returned 503 for GET /api/v1/namespaces/labtool-verify/pods/probe-m1:8080/proxy/shell", kind: timeout}
    "OBJECTS-POD": {what: "timed out after 10 s waiting until the deleted pod terminates", kind: timeout}
    "OBJECTS-STATEFULSET": {what: "timed out after 1 s waiting until pod ordered-1 is ready", kind: timeout}
