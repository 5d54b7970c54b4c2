"""Faults for labs with Calico, and the expected failure of a lab without a pod network."""

from __future__ import annotations

from tests.helpers.e2e.breaks.configuration import REAPPLY
from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_PATCH_POOL = "kc patch ippools.crd.projectcalico.org default-ipv4-ippool --type merge -p"
_ANNOTATION = "projectcalico.org/IPv4Address"
_NODE_SERVICES_PID = "$(pgrep -f '^calico-node -node-services')"
# Gives the pods on w1 addresses outside the lab's pod CIDR.
_CREATE_FOREIGN_POOL = """
kc apply -f - <<EOF
apiVersion: crd.projectcalico.org/v1
kind: IPPool
metadata: {name: other}
spec: {cidr: 10.99.0.0/24, blockSize: 26, vxlanMode: Always, natOutgoing: true,
       nodeSelector: kubernetes.io/hostname == "w1", allowedUses: [Workload]}
EOF
"""
# Changing an interface's MTU is not enough: Felix adapts to it within 30 s.
_SMALL_MTU = """
kc apply -f - <<EOF
apiVersion: crd.projectcalico.org/v1
kind: FelixConfiguration
metadata: {name: node.m1}
spec: {vxlanMTU: 1400}
EOF
"""
_HAS_MTU = """
soon 60 'grep -qx {0} /var/lib/calico/mtu && grep -qx {0} /sys/class/net/vxlan.calico/mtu'
"""

CALICO = Batch(
    "calico",
    (
        Fault(
            "Felix's readiness port is blocked",
            (
                Step(
                    "m1",
                    "drop 'input: tcp dport 9099 reject with tcp reset'",
                    "pass",
                    healed="soon 60 'curl -sf http://127.0.0.1:9099/readiness'",
                ),
            ),
            {"CNI-CALICO-READY[m1]": "Felix on m1 did not return 200"},
        ),
        Fault(
            "Calico has the wrong node address",
            (
                # This process detects the node's address every minute, and would undo the fault.
                Step("w1", f"kill -STOP {_NODE_SERVICES_PID}", f"kill -CONT {_NODE_SERVICES_PID}"),
                Step(
                    "m1",
                    f"kc annotate node w1 --overwrite {_ANNOTATION}=192.0.2.7/24",
                    f"kc annotate node w1 --overwrite {_ANNOTATION}=$W1/24",
                ),
            ),
            {"CNI-CALICO-NODE-ADDRESS[w1]": r"address for w1 is 192\.0\.2\.7/24, not"},
            also=("CNI-CALICO-POD-MTU[w1]",),
            why="the API server's packets for pods on w1 go to the wrong address",
        ),
        Fault(
            "the IP pool has the wrong VXLAN mode",
            (
                Step(
                    "m1",
                    _PATCH_POOL + """ '{"spec":{"vxlanMode":"CrossSubnet"}}'""",
                    _PATCH_POOL + """ '{"spec":{"vxlanMode":"Always"}}'""",
                ),
            ),
            {"CNI-CALICO-POOL": "has vxlanMode CrossSubnet, not Always"},
        ),
        Fault(
            "Felix is configured with the wrong MTU",
            (
                Step(
                    "m1",
                    _SMALL_MTU,
                    "kc delete felixconfigurations.crd.projectcalico.org node.m1",
                    wait=_HAS_MTU.format(1400),
                    healed=_HAS_MTU.format(1450),
                ),
            ),
            {
                "CNI-CALICO-VXLAN[m1]": "vxlan.calico on m1 has MTU 1400, not 1450",
                "CNI-CALICO-POD-MTU[m1]": "a pod on m1 has MTU 1400, not 1450",
            },
        ),
        Fault(
            "pods get addresses outside the pod CIDR",
            (
                Step(
                    "m1",
                    _PATCH_POOL
                    + """ '{"spec":{"nodeSelector":"kubernetes.io/hostname == \\"m1\\""}}'"""
                    + _CREATE_FOREIGN_POOL,
                    "kc delete ippools.crd.projectcalico.org other\n"
                    + _PATCH_POOL
                    + """ '{"spec":{"nodeSelector":"all()"}}'""",
                ),
            ),
            {"CNI-CALICO-POD-ADDRESS[w1]": r"has 10\.99\.0\.\d+, which is not in 10\.244"},
        ),
        Fault(
            "calico-kube-controllers is not running",
            (
                Step(
                    "m1",
                    "kc -n kube-system scale deployment calico-kube-controllers --replicas=0\n"
                    "kc -n kube-system delete pod -l k8s-app=calico-kube-controllers --force",
                    REAPPLY,
                    healed="kc -n kube-system rollout status deployment calico-kube-controllers "
                    "--timeout=$((90 * PACE))s",
                ),
            ),
            {"CNI-CALICO-CONTROLLERS": "0 calico-kube-controllers pods are running, expected 1"},
        ),
    ),
    only=("CNI-CALICO",),
)

# For a lab whose nodes exchange routes over BGP.
BGP = Batch(
    "bgp",
    (
        Fault(
            "BIRD is frozen on one node",
            (
                Step(
                    "m1",
                    "kill -STOP $(pidof bird)",
                    "kill -CONT $(pidof bird)",
                    wait="soon 5 true",
                ),
            ),
            {"CNI-CALICO-BGP[m1]": "."},
        ),
    ),
    only=("CNI-CALICO-BGP",),
)

# For a lab that was created without a pod network.
NO_CNI = Batch(
    "no pod network",
    (
        Fault(
            "no pod network is installed yet",
            (),
            {"CNI-INSTALLED": "NotReady .m1.: the lab was created without a pod network"},
        ),
    ),
)
