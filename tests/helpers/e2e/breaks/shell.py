"""Shell functions for fault scripts: those that scenarios use, plus some for tests only."""

from __future__ import annotations

from labtool.paths import asset

_TEST_FUNCTIONS = r"""
kept=/root/kept; mkdir -p $kept

# keep FILE...: back up each file once; back FILE...: restore each file atomically
place() { echo "$kept/$(echo "$1" | tr / _)"; }
keep() { for f; do [ -e "$(place "$f")" ] || cp -a "$f" "$(place "$f")"; done; }
back() {
  for f; do
    k=$(place "$f"); [ -e "$k" ] || continue
    cp -a "$k" "$(dirname "$f")/.back"; mv -f "$(dirname "$f")/.back" "$f"; rm -f "$k"
  done
}
# Scenarios back up files outside the node. These wrappers back them up here first.
for word in edit issue; do eval "without_copy_$(declare -f $word)"; done
edit() { keep "$1"; without_copy_edit "$@"; }
issue() { keep "$1"; without_copy_issue "$@"; }

# other NAME RELEASE: like `says`, with an earlier version string of the same length
other() {
  old=$(echo "$2" | grep -oE '[0-9]+[.][0-9]+[.][0-9]+' | head -n1)
  says "$1" "$old" "$(echo "$old" | awk '{
    for (i = length($0); i > 0; i--) if ((c = substr($0, i, 1)) ~ /[1-9]/) break
    print substr($0, 1, i - 1) (c - 1) substr($0, i + 1)
  }')"
}

# says NAME RELEASE OTHER: copy a running binary to /root/other, patched to report version OTHER
says() {
  mkdir -p /root/other
  dots=$(echo "$2" | sed 's/[.]/\\./g')
  sed "s/$dots/$3/g" "/proc/$(pidof -s "$1")/exe" >"/root/other/$1"
  chmod 755 "/root/other/$1"
}

# later MINORS: print $VERSION plus MINORS minor versions; the length must stay the same
later() { echo "$VERSION" | awk -F. -v n="$1" '{print $1 "." $2 + n "." $3}'; }


# remount NAME: print sed commands that mount /root/other/NAME over a static pod's binary
remount() {
  printf '%s\n' "s|^    volumeMounts:|&\n    - mountPath: /usr/local/bin/$1\n      name: other|" \
    "s|^  volumes:|&\n  - name: other\n    hostPath: {path: /root/other/$1, type: File}|"
}

# condition NODE STATE: succeed if the node's Ready condition has this status
condition() {
  kc get node "$1" -o 'jsonpath={.status.conditions[?(@.type=="Ready")].status}' | grep -qx "$2"
}

# fresh LEASE NOT: succeed if a node other than NOT has just renewed the Lease
fresh() {
  what='jsonpath={.spec.holderIdentity} {.spec.renewTime}'
  kc -n kube-system get lease "$1" -o "$what" >/root/lease
  read -r holder renewed </root/lease || true
  [ "${holder%%_*}" != "$2" ] && [ $(($(date +%s) - $(date -d "$renewed" +%s))) -lt 6 ]
}
"""
PRELUDE = (asset("scenarios") / "helpers.sh").read_text(encoding="utf-8") + _TEST_FUNCTIONS
