"""Reads the binaries and rendered files of a container node, apart from keys and host settings.

`python -m tests.helpers.e2e.node_contents STATE_DIRECTORY` prints them for a lab's first node.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

# Runs on the node. The last directory has the unpacked images of the control plane and other pods.
_READ = r"""
import glob, hashlib, json, os
def files(directory):
    paths = (os.path.join(root, n) for root, _, names in os.walk(directory) for n in names)
    return [p for p in paths if os.path.isfile(p) and not os.path.islink(p)]
def digest(path):
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
binaries = {p: digest(p) for p in files("/usr/local/bin") + files("/opt/cni/bin")}
binaries |= {p: digest(p) for p in glob.glob("/usr/bin/kube*")}
in_pods = {"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "etcd",
           "coredns", "flanneld", "netpol", "agnhost", "pause"}
for path in files("/opt/labtool/containerd"):
    if os.path.basename(path) in in_pods and os.access(path, os.X_OK):
        binaries["image " + os.path.basename(path)] = digest(path)
rendered = {}
for path in glob.glob("/var/lib/labtool/*.json"):
    record = json.load(open(path))
    for entry in record.get("files", []) if isinstance(record, dict) else []:
        if isinstance(entry, dict) and os.path.isfile(entry["path"]):
            rendered[entry["path"]] = open(entry["path"], errors="replace").read()
print(json.dumps({"binaries": binaries, "files": rendered}))
"""
_KEYS = (
    r"(?s)-----BEGIN ([A-Z ]+)-----.*?-----END \1-----",
    r"ssh-ed25519\S* \S+",  # a public key or its certificate
    r"(?<=kubelet-client-)[\d-]+(?=\.pem)",  # the time at which the key was created
    r"LS0tLS1CRUdJTi[A-Za-z0-9+/=]+",  # PEM in base64
    r"(?<=token-id: )\S+|(?<=token-secret: )\S+",  # the bootstrap token in base64
    r'(?<=labtool/config: ")\w+',  # the digest of files that include the encryption key
)


def read(state: Path) -> dict[str, dict[str, str]]:
    """Return the digest of each binary and the text of each rendered file, by path."""
    topology = json.loads((state / "topology.json").read_bytes())
    command = ["docker", "exec", topology["nodes"][0]["machine"], "python3", "-c", _READ]
    contents: dict[str, dict[str, str]] = json.loads(subprocess.check_output(command))
    secrets = json.loads((state / "pki/secrets.json").read_bytes())
    subnet = topology["subnet"].rpartition(".")[0] + "."
    patterns = [*_KEYS, *(re.escape(str(value)) for value in secrets.values() if value)]
    patterns += [re.escape(subnet), rf"(?<=127\.0\.0\.1:){topology['api_port']}\b"]
    patterns += map(re.escape, topology["nameservers"])

    def masked(text: str) -> str:
        for pattern in patterns:
            text = re.sub(pattern, "MASKED", text)
        return text

    files = {masked(path): masked(text) for path, text in contents["files"].items()}
    return {"binaries": contents["binaries"], "files": files}


if __name__ == "__main__":
    for section, entries in read(Path(sys.argv[1])).items():
        for path, content in sorted(entries.items()):
            sys.stdout.write(f"=== {section} {path}\n{content}\n")
