#!/bin/sh
# Moves requests and leadership away from an etcd member that is about to restart.
#
#   sh -uc "$(cat hand-over.sh)" yield NAME CLIENT_URL
#
# Members are updated in name order. The previous one becomes the leader, because it has already
# been updated. The first member hands over to the last.
pidof etcd >/dev/null || exit 0
pki=/etc/kubernetes/pki/etcd
export ETCDCTL_ENDPOINTS=$2 ETCDCTL_CACERT=$pki/ca.crt
export ETCDCTL_CERT=$pki/healthcheck-client.crt ETCDCTL_KEY=$pki/healthcheck-client.key
status=$(etcdctl endpoint status -w fields 2>/dev/null) || exit 0
field() { echo "$status" | sed -n "s/^\"$1\" : //p"; }
# A learner serves no requests. It also rejects `member list`, and would seem to be the only member.
[ "$(field IsLearner)" != true ] || exit 0
voters=$(etcdctl member list | tr -d ' ' | sort -t, -k3 | grep ',false$')
if [ "$(echo "$voters" | wc -l)" = 1 ]; then
    # Reject connections. Otherwise, the kubelet would report the new pod to the API server before
    # starting it, and the API server would wait for etcd (kubelet.go, tryReconcileMirrorPods).
    etcd-begin refuse 12 || true
    exit 0
fi
# The local API server uses only this member. Stop it first, so that it finishes its requests and
# load balancers stop using it. Removing the container makes it restart without delay (doBackOff).
api=$(crictl ps -q --name '^kube-apiserver$' \
    --label io.kubernetes.pod.namespace=kube-system 2>/dev/null) || true
if [ -n "$api" ]; then
    crictl stop -t 3 $api >/dev/null 2>&1 || true
    crictl rm $api >/dev/null 2>&1 || true
fi
[ "$(field MemberID)" = "$(field Leader)" ] || exit 0
successor=
for row in $voters; do
    case $row in *",$1,"*) [ -z "$successor" ] || break ;; esac
    successor=${row%%,*}
done
etcdctl move-leader "$successor" >/dev/null 2>&1 || true
