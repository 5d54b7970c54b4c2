"""The facts that every boot of a node reproduces."""

from labtool.node_scripts import boot_state


def test_owner_of_the_virtual_ip_is_not_a_boot_fact(tmp_path, monkeypatch):
    (config := tmp_path / "keepalived.conf").write_text("virtual_ipaddress {\n 10.0.0.5/32 }")
    monkeypatch.setattr(boot_state, "_KEEPALIVED", str(config))
    monkeypatch.setattr(boot_state, "_FILES", "true")
    other = "address eth0 inet 10.0.0.50/32 scope global eth0"
    facts = [other, other.replace(".50", ".5"), "route local 10.0.0.5 dev eth0 table local"]
    assert boot_state.boot_facts(facts) == {other}
