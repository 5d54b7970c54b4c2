#!/bin/sh
# Turns a container of the node image into the VM image (labtool/provision/artifacts/node/vm_image.py). The
# container's file system first becomes the guest's disk, and then receives QEMU.
set -eu

files=${0%/*}
output=/opt/labtool/vm
architecture=$(dpkg --print-architecture)

# The host's mirror may have a password, so its URL is stored only in /run, which is a tmpfs.
sources=/run/sources.list
echo "${SOURCES:-$(cat /etc/apt/sources.list)}" >$sources
apt() {
  apt-get -q -y --no-install-recommends -o Dir::Etc::SourceList=$sources -o Dir::Etc::SourceParts=- \
    -o Dir::State::Lists=/run/lists -o Dir::Cache=/run/cache -o Acquire::https::CaInfo="$files/ca.crt" \
    -o Dpkg::Options::=--force-unsafe-io -o Dpkg::Use-Pty=0 "$@"
}
mkdir -p /run/lists/partial /run/cache/archives/partial
[ -e "$files/ca.crt" ] || cp /etc/ssl/certs/ca-certificates.crt "$files/ca.crt"
apt --error-on=any update

echo 'step: installing the kernel'
cp -a /etc/systemd/system /run/units
# The node image lacks systemd's generators, and a guest needs the one that reads /etc/fstab.
# With AppArmor's parser, the container runtime confines pods, as it does on a Debian server.
apt install --reinstall systemd udev e2fsprogs tiny-initramfs-core apparmor
find /usr/lib/systemd/system-generators -type f ! -name systemd-fstab-generator -delete
rm -r /etc/systemd/system
cp -a /run/units /etc/systemd/system
# The kernel's package would pull in an initramfs generator that needs the real hardware.
kernel=$(apt-cache -o Dir::Etc::SourceList=$sources -o Dir::State::Lists=/run/lists -o Dir::Cache=/run/cache \
  depends "linux-image-cloud-$architecture" | awk '/Depends: linux-image/ { print $2 }')
(cd /run/cache && apt download "$kernel")
dpkg-deb --fsys-tarfile /run/cache/linux-image-*.deb | tar -x -C / --keep-directory-symlink ./boot ./lib
version=${kernel#linux-image-}
depmod "$version"
mkdir -p $output
mv "/boot/vmlinuz-$version" $output/vmlinuz
mktirfs -o $output/initrd -m no -M no --include-modules=virtio_pci,virtio_blk "$version"

echo 'step: writing the disk'
cp -r "$files/guest/." /
systemctl -q unmask kmod-static-nodes systemd-logind systemd-modules-load systemd-remount-fs \
  systemd-udev-trigger systemd-udevd systemd-user-sessions
systemctl -q mask systemd-journal-flush systemd-sysusers
systemctl -q enable labtool-guest labtool-channel labtool-console
# A bind mount hides /proc, /run and the files that Docker mounts.
mkdir /run/root
mount --bind / /run/root
rm -f /run/root/.dockerenv
: >/etc/machine-id
mke2fs -q -t ext4 -L root -d /run/root /scratch/root.raw 3G
umount /run/root

echo 'step: installing QEMU'
case $architecture in
amd64) apt install qemu-system-x86 qemu-utils ;;
*) apt install qemu-system-arm qemu-utils ;;
esac
qemu-img convert -O qcow2 /scratch/root.raw $output/base.qcow2
rm -r /usr/lib/modules
cp -r "$files/wrapper/." /
