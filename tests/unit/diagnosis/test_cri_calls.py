"""Finding a pod's CRI calls in CRI-O's log. test_trace_evidence.py covers containerd's."""

from labtool.diagnosis.trace import cri_calls

POD = {
    "metadata": {"namespace": "shop", "name": "web", "uid": "u"},
    "spec": {"containers": [{"image": "nginx"}]},
}
EVENTS = [
    ("a", "RunPodSandbox", 'Running pod sandbox: shop/web/POD"'),
    ("x", "RunPodSandbox", 'Running pod sandbox: shop/web-2/POD"'),
    ("a", "RunPodSandbox", 'Ran pod sandbox f2 with infra container: shop/web/POD"'),
    ("x", "RunPodSandbox", 'Ran pod sandbox f3 with infra container: shop/web-2/POD"'),
    ("b", "PullImage", 'Pulling image: nginx:latest"'),
    ("y", "PullImage", 'Pulling image: nginx:1.27"'),
    ("y", "PullImage", 'Pulled image: c8"'),
    ("b", "PullImage", 'Pulled image: c9"'),
    ("c", "StartContainer", 'Starting container: 22"'),
    ("c", "StartContainer", 'Started container" PID=64 containerID=22 description=shop/web/app'),
    ("d", "CreateContainer", 'Creating container: shop/web/unfinished"'),
]


def test_cri_o_calls_of_other_pods_and_unfinished_calls_are_omitted():
    lines = [
        f'time="{time}" level=info msg="{text} id={request} name=/runtime.v1.Service/{method}'
        for time, (request, method, text) in enumerate(EVENTS)
    ]
    calls = [(c.method, c.start, c.end) for c in cri_calls.of_pod("crio", lines, POD)]
    assert calls == [
        ("RunPodSandbox", "0", "2"),
        ("PullImage", "4", "7"),
        ("StartContainer", "8", "9"),
    ]
