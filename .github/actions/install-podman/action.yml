---
name: Install Podman
description: Makes Ubuntu's package the only Podman on the runner.

runs:
  using: composite
  steps:
    # Some runner images have a static build in /usr/local. Its binaries and systemd units take
    # precedence over the package's, and its locks are incompatible (actions/runner-images#14611).
    - name: Remove the runner's static Podman
      shell: bash
      run: |
        [ -e /usr/local/bin/podman ] || exit 0
        sudo systemctl stop podman.socket podman.service || true
        sudo rm -rf /usr/local/bin/{podman,crun,runc,fuse-overlayfs} /usr/local/{lib,libexec}/podman \
          /usr/local/lib/systemd/{system,user}{,-generators}/podman* \
          /etc/containers/{containers.conf,containers.conf.d,storage.conf} \
          /var/lib/containers /run/{containers,libpod} /dev/shm/libpod_lock
        sudo systemctl daemon-reload
    - name: Install Podman
      shell: bash
      run: sudo sh labtool/preflight/setup-host.sh podman crun netavark aardvark-dns
