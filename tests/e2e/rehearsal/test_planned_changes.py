"""`labtool plan`, on a kubeadm cluster that is reached only over SSH, while a client writes.

The tests share one cluster, which grows from one control-plane node to three.
"""

import json
import re
from itertools import pairwise

import pytest

from tests.helpers.e2e.accidents import Operator
from tests.helpers.e2e.harness import docker_cli, until
from tests.helpers.e2e.inventories import ERASE, LOSE_DISK, SECRET, node_files

pytestmark = [pytest.mark.e2e, pytest.mark.kubeadm, pytest.mark.feature("planned-changes")]

# One node without a controlPlaneEndpoint, whose Secrets are encrypted.
INIT = rf"""
install -D -m 600 /dev/stdin /srv/keys/encryption.yaml <<END
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers: [aescbc: {{keys: [{{name: first, secret: {SECRET}}}]}}, identity: {{}}]
END
cat >/root/cluster.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version -o short)
networking: {{podSubnet: POD_CIDR}}
apiServer:
  extraArgs: [{{name: encryption-provider-config, value: /keys/encryption.yaml}}]
  extraVolumes: [{{name: keys, hostPath: /srv/keys, mountPath: /keys, pathType: Directory}}]
END
kubeadm init --config /root/cluster.yaml >/dev/null
install -D -m 600 /etc/kubernetes/admin.conf /root/.kube/config
kubectl apply -f /etc/kubernetes/addons/kube-flannel.yaml >/dev/null
kubectl create secret generic earlier --from-literal=a=kept >/dev/null
kubeadm token create --print-join-command
"""
# Creates numbered ConfigMaps through the server of admin.conf, and logs each attempt.
CLIENT = r"""
file=/etc/kubernetes/admin.conf; cd /run; rm -f stop
for part in certificate key; do
  awk "/client-$part-data/ {print \$2}" $file | base64 -d
done >client.pem
server=$(awk '/server:/ {print $2}' $file)
until [ -e stop ]; do
  name=write-$(date +%s%N)
  curl -sk -m3 -o /dev/null -w "$name %{http_code}\n" --cert client.pem \
    --json "{\"metadata\": {\"name\": \"$name\"}}" $server/api/v1/namespaces/default/configmaps
  sleep 0.5
done >writes
rm stop
"""
ADMIN = "/etc/kubernetes/admin.conf"
# A kubelet in a container needs these two files.
MAKE_BLANK = f"""
tar -C /etc/kubernetes -cf /root/container.tar kubelet.conf.d resolv.conf
{ERASE}
tar -C /etc/kubernetes -xf /root/container.tar
"""


class Site:
    """A cluster, and its operator's computer."""

    def __init__(self, lab, directory):
        self.lab = lab
        self.operator = Operator(lab, directory, over_ssh=True)
        self.endpoint = lab.topology["endpoint"]
        lab.script("w1", lab.script("m1", INIT.replace("POD_CIDR", lab.topology["pod_cidr"])))
        self.operator.paste("cp hosts.ini all.ini; grep -v '^m[23]' all.ini >hosts.ini")
        self.wait_until_healthy()

    def wait_until_healthy(self):
        self.operator.wait_until_healthy(420)

    def refusal(self, plan, *arguments):
        result = self.operator.run(f"plan {plan}", *arguments)
        assert result.code in {1, 2}, result
        assert not result.out
        return result.err

    def stages(self, plan, *arguments):
        """Wait for a plan. The kubernetes Service lists a removed API server for a while."""
        options = *arguments, "--json"
        text = until(lambda: self.operator.run(f"plan {plan}", *options).out, 180, f"plan {plan}")
        assert SECRET not in text
        return json.loads(text)["stages"]

    def apply(self, plan, *arguments):
        """Paste a plan while a client writes. Return its messages, and print the longest outage."""
        stages = self.stages(plan, *arguments)
        docker_cli("exec", "-d", self.lab.machine("m1"), "bash", "-c", CLIENT)
        results = [self.operator.paste(stage["script"]) for stage in stages]
        assert all(result.out.endswith("OK\n") for result in results)
        log = self.lab.script("m1", "cd /run; touch stop; sleep 5; cat writes")
        served = re.findall(r"write-(\d+) 201", log)
        assert log.endswith(" 201\n")
        stored = self.lab.script("m1", "kubectl get configmaps -o name")
        assert {*served} <= {*re.findall(r"write-(\d+)", stored)}
        longest = max(end - start for start, end in pairwise(map(int, served))) / 1e9
        counts = f"{len(served)} of {log.count('write-')} writes served"
        print(f"{plan}: {counts}, at most {longest:.1f} s apart")  # noqa: T201
        return "".join(result.err for result in results)

    def expiry_dates(self):
        check = "kubeadm", "certs", "check-expiration", "-o", "json"
        return {
            (node, row["name"]): row["expirationDate"]
            for node in ("m1", "m2", "m3")
            for row in self.lab.on(node, *check).data["certificates"]
            if not row.get("missing")
        }

    def assert_three_members(self):
        self.wait_until_healthy()
        assert self.lab.voters("m1") == {"m1", "m2", "m3"}
        read = "get secret earlier --template='{{.data.a | base64decode}}'"
        for node in ("m2", "m3"):
            options = "--kubeconfig=/etc/kubernetes/admin.conf --server=https://$(uname -n):6443"
            assert self.lab.script(node, f"kubectl {options} {read}") == "kept"


@pytest.fixture(scope="module")
def site(labs, tmp_path_factory):
    lab = labs.create("3-master-1-worker", "plans", "--blank", timeout=1800)
    yield Site(lab, tmp_path_factory.mktemp("operator"))
    lab.delete()


@pytest.fixture
def three_nodes(site):
    """Add the nodes, unless an earlier test has. A resumed run omits that test."""
    if site.lab.voters("m1") == {"m1"}:
        site.operator.paste("cp all.ini hosts.ini")
        site.apply("set-endpoint", site.endpoint)
        site.wait_until_healthy()
        site.apply("add-nodes")
        site.wait_until_healthy()


def test_every_plan_runs_on_a_copy_with_the_blank_hosts(site, labs):
    operator, copy = site.operator, labs.name("planned")

    def apply(plan, *arguments):
        command = " ".join(["labtool plan", plan, copy, *arguments, "--json"])
        printed = until(lambda: operator.paste(command, code=None).out, 180, command)
        stages = json.loads(printed)["stages"]
        assert stages
        for stage in stages:
            assert "ssh " not in stage["script"]
            assert operator.paste(stage["script"]).out.endswith("OK\n")

    status = operator.paste("labtool status -i all.ini --json").data
    assert [note["command"] for note in status["notes"]] == ["labtool plan add-nodes -i all.ini"]
    files = node_files(site.lab)
    try:
        created = operator.paste(f"labtool clone -i all.ini --name {copy}")
        assert f"next: labtool plan add-nodes {copy}" in created.err
        operator.paste(f"labtool stop {copy} && labtool start {copy}")
        until(lambda: not operator.paste(f"labtool status {copy}", code=None).code, 120, "healthy")
        assert "blank hosts" in operator.paste(f"labtool verify {copy}", code=2).err
        refusal = operator.paste(f"labtool plan add-nodes {copy}", code=2).err
        apply("set-endpoint", re.search(rf"set-endpoint {copy} (\S+)", refusal)[1])
        apply("add-nodes")
        apply("add-name", "api.example.test")
        apply("renew-certs")
        operator.paste(f"labtool shell {copy} m3 -- sh -c '{LOSE_DISK}'")
        apply("remove-node", "m3")
        apply("add-nodes")
        operator.paste(f"labtool shell {copy} m3 -- kubectl --kubeconfig {ADMIN} get secrets -A")
        until(lambda: not operator.paste(f"labtool status {copy}", code=None).code, 120, "healthy")
    finally:
        operator.paste(f"labtool delete {copy} --yes", code=None)
    assert node_files(site.lab) == files


def test_new_name_is_served_without_a_restart_and_can_be_undone(site):
    files, process = node_files(site.lab), site.lab.script("m1", "pidof kube-apiserver")
    assert site.stages("add-name", "API.example.test")
    assert node_files(site.lab) == files

    messages = site.apply("add-name", "API.example.test")

    site.lab.script("m1", "kubectl --tls-server-name=api.example.test get nodes")
    assert site.lab.script("m1", "pidof kube-apiserver") == process
    assert site.stages("add-name", "api.example.test") == []
    for line in reversed(re.findall(r"To undo this on m1: (.*)", messages)):
        site.lab.script("m1", line)
    assert len(site.stages("add-name", "api.example.test")) == 2


def test_one_control_plane_node_becomes_three(site):
    site.operator.paste("cp all.ini hosts.ini")
    assert "plan set-endpoint" in site.refusal("add-nodes")
    site.apply("set-endpoint", site.endpoint)
    assert site.endpoint in site.lab.script("w1", "grep server: /etc/kubernetes/kubelet.conf")
    assert site.endpoint in site.lab.script("m1", "kubectl -n kube-system get cm/kube-proxy -oyaml")
    site.wait_until_healthy()

    # With two members, the undo must remove the member before it erases the data.
    messages = site.operator.paste(site.stages("add-nodes")[0]["script"]).err
    site.lab.script("m2", re.search(r"To undo this on m2: (.*)", messages)[1])
    assert site.lab.voters("m1") == {"m1"}
    assert not site.lab.script("m2", "find /etc/kubernetes /srv /root -name '*.key'")
    site.wait_until_healthy()

    site.apply("add-nodes")

    site.assert_three_members()


@pytest.mark.usefixtures("three_nodes")
def test_renewal_reaches_every_certificate(site):
    before = site.expiry_dates()
    site.apply("renew-certs")
    after = site.expiry_dates()
    assert ("m1", "super-admin.conf") in before
    assert not [name for name, date in before.items() if after[name] <= date]
    site.wait_until_healthy()


@pytest.mark.usefixtures("three_nodes")
def test_dead_node_is_replaced(site):
    assert "m3 is Ready" in site.refusal("remove-node", "m3")
    site.lab.script("m3", MAKE_BLANK)
    docker_cli("stop", site.lab.machine("m3"))
    until(lambda: not site.operator.run("plan remove-node", "m3").code, 180, "m3 is not Ready")
    assert "m3" in site.refusal("renew-certs")

    site.apply("remove-node", "m3")
    docker_cli("start", site.lab.machine("m3"))
    site.apply("add-nodes")

    site.assert_three_members()
