"""The hosts of a class, each with its own sshd, Docker daemon and namespaces."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

from labtool.console import Console
from labtool.provision.artifacts import node_image_tag
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import parts
from labtool.provision.artifacts.digests import rootfs_entry
from labtool.provision.artifacts.releases import xterm
from tests.helpers import ssh_server
from tests.helpers.checkout import ROOT
from tests.helpers.e2e import class_week, isolated_daemon
from tests.helpers.e2e.harness import RELEASE, CommandLine, execute, until
from tests.helpers.e2e.isolated_daemon import UID


class Host:
    """A host without labtool, whose pip finds the dependencies in a directory."""

    def __init__(self, directory, key, wheels):
        self.directory, self.home, self._running = directory, directory / "home", ExitStack()
        (self.home / "bin").mkdir(parents=True)
        (self.home / "bin/python3").symlink_to(Path(sys.executable).resolve())
        environment = {
            "PATH": f"{self.home}/bin:{Path(shutil.which('docker')).parent}:/usr/bin:/bin",
            "PIP_NO_INDEX": "1",
            "PIP_FIND_LINKS": str(wheels),
        }
        self._environment = environment | {"HOME": str(self.home)}
        self._sshd = ssh_server.create(self.home, key, environment)
        (self.home / ".bashrc").write_text("echo Welcome\n")
        account = f"student:x:{UID}:{UID}::{self.home}:/bin/bash\n"
        (directory / "passwd").write_text(Path("/etc/passwd").read_text() + account)
        self.state = self.home / ".local/state/labtool"
        self.entry = (
            f"{directory.name} ansible_user=student ansible_ssh_private_key_file={key} "
            f"ansible_ssh_common_args='-F none -o \"ProxyCommand=socat - UNIX:{self.home}/ssh\"'\n"
        )

    def boot(self):
        execute("chown", "-hR", f"{UID}:{UID}", str(self.home))
        (self.home / "ssh").unlink(missing_ok=True)
        daemon = self._running.enter_context(isolated_daemon.running("dockerd", self.directory))
        self.daemon = daemon
        self._login = (*daemon.enter, "--mount", "--pid", *isolated_daemon.as_user(self.home))
        listen = ("socat", f"UNIX-LISTEN:{self.home}/ssh,fork", f"EXEC:{self._sshd}")
        listener = subprocess.Popen([*self._login, *listen], start_new_session=True)
        self._running.callback(class_week.end, listener)
        until((self.home / "ssh").exists, 30, "sshd")

    def kill(self):
        self.daemon.kill()
        self._running.close()

    def close(self):
        if self.daemon.killed:
            self.boot()
        self._running.close()

    def labtool(self, *args, **options):
        """Run the labtool that the class installed, as the login user."""
        variables = (f"{name}={value}" for name, value in self._environment.items())
        installed = str(self.home / ".local/share/labtool/labtool")
        return execute(*self._login, "env", "-i", *variables, installed, *args, **options)

    def labs(self):
        return sorted(c["Names"][0][1:-3] for c in self.daemon.api.containers(all=True))


@contextmanager
def running(*names, checkouts=(ROOT,), extra_parts=()):
    """Yield a directory and running hosts.

    Args:
        names: The names of the hosts.
        checkouts: The versions of labtool whose dependencies the hosts can install.
        extra_parts: The built parts that the class needs besides those of a default lab.
    """
    class_week.require_socat()
    with ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp")))
        root.chmod(0o755)
        wheels = root / "wheels"
        download = (sys.executable, "-m", "pip", "download", "-q", "--no-deps", f"--dest={wheels}")
        for checkout in checkouts:
            execute(*download, f"--requirement={checkout}/requirements.lock")
        key = ssh_server.new_key(root / "key")
        hosts = [Host(root / name, key, wheels) for name in names]
        xterm.ensure(Console(quiet=True))
        # The hosts have no internet access, so the first one starts with what it would download.
        built = map(builder.entry, (*parts(RELEASE), *extra_parts))
        for entry in (*built, rootfs_entry(), xterm.ENTRY):
            shutil.copytree(entry.path, hosts[0].home / ".cache/labtool/parts" / entry.path.name)
        for host in hosts:
            host.boot()
            stack.callback(host.close)
        hosts[0].daemon.copy_image(node_image_tag(RELEASE, "flannel"))
        yield root, hosts


def trainer(root, cache, command=(sys.executable, "-m", "labtool")):
    """Return the command line of a trainer whose computer has no Docker daemon."""
    cli = CommandLine(root / "trainer", cache, command)
    cli.env |= {"DOCKER_HOST": f"unix://{root}/none", "LANG": "C.UTF-8"}
    return cli
