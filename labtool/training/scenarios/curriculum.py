"""The CKA curriculum: domains, weights and competencies.

Source: github.com/cncf/curriculum, CKA v1.35. The IDs and summaries are labtool's.
"""

from __future__ import annotations

from typing import Literal

Domain = Literal["troubleshooting", "architecture", "networking", "workloads", "storage"]

# Percent of the exam.
WEIGHTS: dict[Domain, int] = {
    "troubleshooting": 30,
    "architecture": 25,
    "networking": 20,
    "workloads": 15,
    "storage": 10,
}
COMPETENCIES: dict[Domain, dict[str, str]] = {
    "troubleshooting": {
        "nodes": "Cluster and node problems",
        "components": "Cluster component problems",
        "resource-usage": "Resource usage of the cluster and applications",
        "logs": "Container output",
        "network-debugging": "Service and network problems",
    },
    "architecture": {
        "rbac": "RBAC",
        "infrastructure": "Host preparation",
        "kubeadm": "Creating and managing clusters with kubeadm",
        "lifecycle": "Cluster lifecycle",
        "high-availability": "Highly available control plane",
        "helm-kustomize": "Helm and Kustomize",
        "extension-interfaces": "CNI, CSI and CRI",
        "crds": "CRDs and operators",
    },
    "networking": {
        "pod-connectivity": "Pod-to-pod connectivity",
        "network-policies": "NetworkPolicies",
        "services": "Service types and endpoints",
        "gateway": "Gateway API",
        "ingress": "Ingress",
        "coredns": "CoreDNS",
    },
    "workloads": {
        "rollouts": "Rolling updates and rollbacks",
        "configuration": "ConfigMaps and Secrets",
        "autoscaling": "Workload autoscaling",
        "self-healing": "Self-healing workloads",
        "scheduling": "Pod admission and scheduling",
    },
    "storage": {
        "storage-classes": "StorageClasses and dynamic provisioning",
        "volumes": "Volume types, access modes and reclaim policies",
        "persistent-volumes": "PersistentVolumes and PVCs",
    },
}
