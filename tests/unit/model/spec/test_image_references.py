"""The `images`, `blank` and `plain_http` fields of lab.yaml."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool.errors import SpecError
from labtool.model.spec import lab_yaml


@pytest.mark.parametrize(
    ("typed", "stored"),
    [
        ("nginx", "docker.io/library/nginx:latest"),
        ("docker.io/nginx:1.27", "docker.io/library/nginx:1.27"),
        ("team/app:V1", "docker.io/team/app:V1"),
        ("localhost:5000/app", "localhost:5000/app:latest"),
        ("[fd00::1]:5000/a/b:1", "[fd00::1]:5000/a/b:1"),
    ],
)
def test_image_names_are_stored_fully_qualified(typed, stored):
    assert lab_yaml.build({"images": [typed]}).images == (stored,)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"images": ["app.tar.gz"]}, "is an archive"),
        ({"images": ["nginx@sha256:00"]}, "use a tag"),
        ({"images": ["Nginx"]}, "invalid image name"),
        ({"registries": {"http://reg:5000": {}}}, "plain_http"),
        ({"blank": True, "addons": ["metrics"]}, "combined with addons"),
        ({"blank": True, "topology": "1-master-1-etcd"}, "stacked etcd"),
    ],
)
def test_invalid_image_registry_and_blank_settings_are_rejected(values, message):
    with pytest.raises(SpecError, match=message):
        lab_yaml.build(values)


@settings(derandomize=True, deadline=None)
@given(st.text('ab1./:-$` \n"', max_size=8))
def test_accepted_image_name_is_stable_and_safe_in_a_shell_script(typed):
    try:
        names = lab_yaml.build({"images": [typed]}).images
    except SpecError:
        return
    assert not set("".join(names)) & set('$` \n"')
    assert lab_yaml.build({"images": list(names)}).images == names
