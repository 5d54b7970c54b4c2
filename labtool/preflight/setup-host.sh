#!/bin/sh
# Does everything that labtool needs root for. Idempotent; the settings survive a reboot.
#
#     sudo sh setup-host.sh [DEBIAN_PACKAGE...]
#
# To revert the kernel settings, delete these two files and reboot.
modules=/etc/modules-load.d/labtool.conf
settings=/etc/sysctl.d/90-labtool.conf

set -eu
PATH=$PATH:/usr/sbin:/sbin
umask 022

fail() { echo "error: $*" >&2 && exit 1; }
has() { command -v "$1" >/dev/null; }

[ "$(id -u)" = 0 ] || fail "this script requires root: sudo sh $0 $*"

has dockerd || has docker || has podman || [ -S /var/run/docker.sock ] || set -- "$@" docker.io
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

if has dockerd; then
  if systemctl cat docker.service >/dev/null 2>&1 && [ -d /run/systemd/system ]; then
    systemctl -q is-enabled docker.service || systemctl -q enable docker.service
    systemctl start docker.service
  fi
  user=${SUDO_USER:-root}
  if [ "$user" != root ] && getent group docker >/dev/null &&
    ! id -nG "$user" | tr ' ' '\n' | grep -qx docker; then
    gpasswd -a "$user" docker
    echo "Members of this group have root access. Log in again, or run: newgrp docker"
  fi
fi
