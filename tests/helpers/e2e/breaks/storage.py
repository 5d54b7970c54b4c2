"""Faults for the storage add-on."""

from __future__ import annotations

from tests.helpers.e2e.breaks.configuration import REAPPLY
from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_VOLUMES_DIR = "/var/lib/kubelet/local-path"
_DEFAULT = "storageclass.kubernetes.io/is-default-class"
_CONFIG = "kc -n local-path-storage get configmap local-path-config -o yaml"


def _recreate_class(sed: str) -> str:
    """Return commands that recreate a StorageClass with an edit, since it is immutable."""
    return (
        f"kc get storageclass local-path-retain -o yaml | sed '{sed}' >/root/class\n"
        "kc delete storageclass local-path-retain\nkc create -f /root/class"
    )


_RESTORE_CLASS = f"kc delete storageclass local-path-retain --ignore-not-found\n{REAPPLY}"

BATCH = Batch(
    "storage",
    (
        Fault(
            "no StorageClass is the default",
            (Step("m1", f"kc annotate storageclass local-path {_DEFAULT}-", REAPPLY),),
            {"STORAGE-DEFAULT": "a PVC without a class got none"},
        ),
        Fault(
            "a file replaces the volume directory on m1",
            (
                Step(
                    "m1",
                    f"[ ! -d {_VOLUMES_DIR} ] || mv {_VOLUMES_DIR} {_VOLUMES_DIR}.kept\n"
                    f"touch {_VOLUMES_DIR}",
                    f"rm {_VOLUMES_DIR}\n"
                    f"[ ! -d {_VOLUMES_DIR}.kept ] || mv {_VOLUMES_DIR}.kept {_VOLUMES_DIR}",
                ),
            ),
            {"STORAGE-NODE[m1]": "pod volume-m1 is not Ready"},
        ),
        Fault(
            "a process on w1 keeps emptying a StatefulSet's volume",
            (
                Step(
                    "w1",
                    "systemd-run --quiet --unit=labtool-break sh -c "
                    f"'while sleep 0.2; do rm -f {_VOLUMES_DIR}/*_data-kept-0/*; done'",
                    "systemctl stop labtool-break",
                ),
            ),
            {"STORAGE-KEPT": "the StatefulSet pod lost its data when it was recreated"},
        ),
        Fault(
            "the directories of deleted claims are not removed",
            (
                Step(
                    "m1",
                    f"{_CONFIG} | sed 's/rm -rf /echo /' | kc replace -f -",
                    REAPPLY,
                ),
                Step("w1", "true", f"rm -rf {_VOLUMES_DIR}/*_labtool-verify_*"),
            ),
            {"STORAGE-DELETED": "the directory of a deleted PVC still exists on w1"},
        ),
        Fault(
            "the retaining class deletes its volumes",
            (Step("m1", _recreate_class("s/Retain$/Delete/"), _RESTORE_CLASS),),
            {"STORAGE-RETAINED": "class local-path-retain lost its data when the PVC was deleted"},
        ),
    ),
    only=("STORAGE",),
)
# With immediate binding no node is known yet, so this provisioner creates no volume.
IMMEDIATE_BINDING = Batch(
    "storage immediate binding",
    (
        Fault(
            "volumes are bound before a pod uses them",
            (Step("m1", _recreate_class("s/WaitForFirstConsumer/Immediate/"), _RESTORE_CLASS),),
            {
                "STORAGE-WAITS": (
                    "a PVC of class local-path-retain does not wait for its first consumer"
                )
            },
        ),
    ),
    only=("STORAGE-WAITS",),
)
