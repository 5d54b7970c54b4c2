#!/bin/sh
# Does everything that labtool needs root for. Idempotent; the settings survive a reboot.
#
#     sudo sh setup-host.sh [DEBIAN_PACKAGE...]
#
# To revert the kernel settings, delete these files and reboot.
modules=/etc/modules-load.d/labtool.conf
settings=/etc/sysctl.d/90-labtool.conf
profile=/etc/apparmor.d/labtool-node

set -eu
PATH=$PATH:/usr/sbin:/sbin:/snap/bin
socket=/var/run/docker.sock
umask 022

fail() { echo "error: $*" >&2 && exit 1; }
has() { command -v "$1" >/dev/null; }
has_snap() { snap list docker >/dev/null 2>&1; }

[ "$(id -u)" = 0 ] || fail "this script requires root: sudo sh $0 $*"

has dockerd || has docker || has podman || [ -S $socket ] || set -- "$@" docker.io
if [ $# -gt 0 ]; then
  [ -e /etc/debian_version ] || fail "install these with your package manager first: $*"
  apt-get -qq update || true
  # Debian 13 packages the client separately.
  case " $* " in *" docker.io "*)
    has docker || [ -z "$(apt-cache search --names-only '^docker-cli$')" ] || set -- "$@" docker-cli
    ;;
  esac
  echo "Installing $*"
  DEBIAN_FRONTEND=noninteractive apt-get -qq -y -o DPkg::Lock::Timeout=600 \
    --no-remove --no-install-recommends install "$@"
fi

# Loading br_netfilter sends the host's own bridged traffic through its firewall, which cuts off
# bridged VMs. Only the nodes need that, and each has its own copy of these settings.
bridge="net.bridge.bridge-nf-call-iptables net.bridge.bridge-nf-call-ip6tables"
if [ ! -e /proc/sys/net/bridge ]; then
  modprobe br_netfilter
  for key in $bridge; do sysctl -q "$key=0"; done
fi

at_least() {
  current=$(sysctl -n "$1")
  echo "$1 = $((current > $2 ? current : $2))"
}

mkdir -p "${modules%/*}" "${settings%/*}"
echo br_netfilter >$modules
{
  at_least fs.inotify.max_user_instances 8192
  at_least fs.inotify.max_user_watches 524288
  for key in $bridge; do
    [ "$(sysctl -n "$key")" = 1 ] || echo "$key = 0"
  done
} >$settings
sysctl -p $settings
echo "Wrote $modules and $settings"

if has apparmor_parser && grep -qs Y /sys/module/apparmor/parameters/enabled; then
  original=$(dirname -- "$0")/labtool-node.apparmor
  if apparmor_parser --replace --skip-cache <"$original"; then
    cat "$original" >$profile
    echo "Wrote $profile"
  else
    echo "warning: failed to load $original; the host's AppArmor profiles will apply in nodes" >&2
  fi
fi

if has dockerd; then
  if systemctl cat docker.service >/dev/null 2>&1 && [ -d /run/systemd/system ]; then
    systemctl -q is-enabled docker.service || systemctl -q enable docker.service
    systemctl start docker.service
  elif [ -x /etc/init.d/docker ] && ! pidof dockerd >/dev/null; then
    /etc/init.d/docker start
  fi
elif has_snap; then
  snap start --enable docker
  for _ in $(seq 60); do [ -S $socket ] || sleep 0.5; done
  [ -S $socket ] || fail "the Docker snap did not create $socket; run: sudo snap logs docker"
fi

user=${SUDO_USER:-root}
# runuser sets the groups that the user has after the next login.
has_access() { runuser -u "$user" -- test -w $socket; }
if [ "$user" = root ] || has_access; then
  echo "The host is ready. Run the labtool command again."
  exit 0
fi
case $(readlink $socket || true) in *podman*)
  echo "$socket is Podman's. To give $user access to Podman, see docs/engines.md#podman"
  exit 0
  ;;
esac
has dockerd || [ -S $socket ] || exit 0

# The snap creates no group. A daemon that started without it uses it from its next start.
getent group docker >/dev/null || groupadd --system docker
gpasswd -a "$user" docker
if [ -S $socket ]; then
  [ "$(stat -L -c %g $socket)" != 0 ] || chgrp docker $socket
  has_access || fail "$user still cannot open $socket ($(stat -L -c '%A %U:%G' $socket)):" \
    "add $user to that group, or configure the daemon to use the group docker"
fi
# newgrp is no alternative: it changes the primary group, which newuidmap rejects for mmdebstrap.
echo "Members of this group have root access. Log in again, then run the labtool command again."
