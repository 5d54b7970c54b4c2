"""Creates, starts, stops and deletes labs.

creation.py       `create`
dry_run.py        `create --dry-run`
target.py         resolves a request to a new or an existing lab
kept_settings.py  adds the stored settings that a request does not name
free_ports.py     chooses the host ports that a request leaves open
sequences.py      the order of the steps; steps.py implements them
crash_watch.py    ends a wait if a component keeps exiting
rollback.py       restores the previous settings after a failed change
stock.py          checks the cluster that kubeadm created in a stock lab
stop_start.py     `stop` and `start`
tmp_files.py      keeps the nodes' /tmp while they are stopped
stopped_nodes.py  starts stopped containers
rebuild.py        recovers from removed containers and volumes
migrate_nodes.py  recreates containers with outdated ports, mounts or isolation
deletion.py       `delete`
standalone.py     plans a cluster for users of labtool's Ansible collection
"""

from __future__ import annotations

from labtool.operations.lifecycle.creation import Created, create
from labtool.operations.lifecycle.deletion import delete
from labtool.operations.lifecycle.stop_start import ALLOWED_DURING_START, start, stop

__all__ = ["ALLOWED_DURING_START", "Created", "create", "delete", "start", "stop"]
