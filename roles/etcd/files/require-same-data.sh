#!/bin/sh
# Refuses to start a member on the data of before, where somebody restored it into another folder.
#
#   sh -euc "$(cat require-same-data.sh)" data DATA_DIR
#
# As tutorials and exams have it: the new folder is that of the volume etcd-data in the manifest.
manifest=/etc/kubernetes/manifests/etcd.yaml
[ -e "$manifest" ] || exit 0
there=$(awk '
    /^ *- /                  { path = name = "" }
    /^[ -]*path:/            { path = $NF }
    /^[ -]*name: *etcd-data/ { name = $NF }
    path && name             { print path; exit }
' "$manifest")
there=${there%/}
if [ -z "$there" ] || [ "$there" = "${1%/}" ]; then exit 0; fi
cat >&2 <<END
etcd on $(hostname) uses the data directory $there, and $1 contains older data.
The member was not changed. To keep its current data, run on that node:
  mv $manifest /root/etcd.yaml; while pidof etcd >/dev/null; do sleep 1; done
  mv $1/member $1/member-before; mv $there/member $1/member
Then run the same labtool command again.
END
exit 1
