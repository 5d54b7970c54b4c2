"""The web UI on `1-node`, with double clicks, outages, a small screen and other everyday use."""

from __future__ import annotations

import json
import re

import pytest
from playwright.sync_api import expect

from labtool.provision.host.host_facts import free_port
from tests.helpers.e2e.browsers import (
    assert_fits,
    click,
    new_page,
    open_ui,
    screenshot,
    serving_ui,
)
from tests.helpers.e2e.harness import AGNHOST

pytestmark = [pytest.mark.e2e, pytest.mark.observe, pytest.mark.feature("ui")]

WHITE, DARK = "rgb(255, 255, 255)", "rgb(28, 33, 40)"


@pytest.fixture
def page(node_lab, tmp_path):
    with open_ui(node_lab.cli, node_lab.name, tmp_path, seconds=60) as opened:
        opened.on("dialog", lambda dialog: dialog.accept())
        yield opened


def double_click(page, name):
    """Click twice before the server can respond, and return the list of the jobs requested."""
    requests = []
    page.on("request", lambda r: r.method == "POST" and "/job" in r.url and requests.append(r))
    button = page.get_by_role("button", name=name, exact=True)
    button.evaluate("button => (button.click(), button.click())")
    return requests


def test_double_click_runs_one_trace_whose_result_survives_an_outage(page):
    click(page, "Trace", "link")
    requests = double_click(page, "Run trace")
    expect(page.locator(".job-runner")).to_contain_text("Running for")
    with page.expect_event("requestfailed"):
        page.route("**/trace/job?*", lambda route: route.abort(), times=2)
    expect(page.locator(".waterfall h2")).to_contain_text("started on m1")
    expect(page.get_by_role("alert")).to_have_count(0)
    assert len(requests) == 1


def test_double_click_starts_one_lesson(node_lab, page):
    click(page, "Practice", "link")
    with node_lab.at_risk():
        requests = double_click(page, "Start lesson 1")
        expect(page.locator(".course h2")).to_contain_text("Lesson 1")
        expect(page.get_by_role("alert")).to_have_count(0)
        assert len(requests) == 1
        click(page, "End lesson")
        expect(page.locator(".tour")).to_be_visible()


def test_error_of_a_job_disappears_after_a_later_one_succeeds(page):
    click(page, "Trace", "link")
    click(page, "Your manifest")
    page.get_by_label("Manifest").fill("kind: Pod")
    click(page, "Run trace")
    expect(page.get_by_role("alert")).to_contain_text("invalid manifest")
    page.reload()
    expect(page.get_by_role("alert")).to_contain_text("invalid manifest")
    click(page, "Pod")
    click(page, "Run trace")
    expect(page.locator(".waterfall h2")).to_contain_text("started on m1")
    expect(page.get_by_role("alert")).to_have_count(0)


def test_page_says_how_to_continue_after_a_restart_of_the_server(node_lab, tmp_path):
    server = (node_lab.cli, node_lab.name, tmp_path, f"--port={free_port()}")
    with new_page() as page:
        banner = page.locator("#offline")
        with serving_ui(*server) as url:
            page.goto(url)
            expect(page.locator(".diagnosis .dot.good")).to_be_visible()
        expect(banner).to_contain_text("run labtool ui again and open the new address")
        expect(page.locator(".verdict")).to_have_text("Not observed")
        screenshot(page, "server-stopped")
        with serving_ui(*server) as url:
            expect(banner).to_contain_text("address that labtool ui printed when it last started")
            page.reload()
            expect(page.get_by_role("heading")).to_have_text("This link does not work")
            page.goto(url)
            expect(page.locator(".diagnosis .dot.good")).to_be_visible()
            expect(banner).to_be_empty()


@pytest.mark.heavy
def test_default_drill_passes_on_one_node_and_keeps_the_report_of_verify(node_lab, page):
    report = page.frame_locator(".report").locator("body")
    click(page, "Reports", "link")
    page.get_by_label("Checks").select_option("ETCD")
    click(page, "Run verify")
    expect(report).to_contain_text("V-ETCD-HEALTH")
    expect(report).to_have_css("background-color", WHITE)
    click(page, "Switch theme")
    expect(report).to_have_css("background-color", DARK)
    with node_lab.at_risk():
        click(page, "Run drill")
        expect(report).to_contain_text("etcd drill of lab")
        assert "passes kill-all" in report.locator("h1").inner_text().lower()
    expect(report).to_have_css("background-color", DARK)
    screenshot(page, "reports-drill-dark")
    page.reload()
    click(page, "Verify")
    expect(report).to_contain_text("V-ETCD-HEALTH")
    expect(page.get_by_role("button", name="Save verify.html")).to_be_visible()
    click(page, "RU")
    click(page, "Проверка")
    page.set_viewport_size({"width": 390, "height": 1400})
    expect(report).to_contain_text("V-ETCD-HEALTH")
    screenshot(page, "reports-verify-dark-ru-phone")
    assert_fits(page)


def test_dashboard_finds_every_object_and_leaves_a_deleted_namespace(node_lab, page):
    common = {"apiVersion": "v1", "kind": "ConfigMap"}
    items = [{**common, "metadata": {"name": f"item-{number:03}"}} for number in range(510)]
    node_lab.kubectl("create", "namespace", "doomed")
    objects = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    node_lab.kubectl("create", "--namespace=doomed", "-f", "-", stdin=objects)
    click(page, "Dashboard", "link")
    click(page, "ConfigMaps")
    namespace, table = page.get_by_label("Namespace", exact=True), page.locator(".table")
    namespace.select_option("doomed")
    expect(table).to_contain_text("Showing 500 of 511")
    page.get_by_label("Filter").fill("item-509")
    expect(table.locator("tbody tr")).to_contain_text(["item-509"])
    page.get_by_label("Filter").clear()
    node_lab.kubectl("delete", "namespace", "doomed")
    expect(namespace.locator("option:checked")).to_have_text("All namespaces")
    expect(table).to_contain_text("kube-system")


def test_pages_show_the_verdict_of_status_and_no_success_for_a_broken_pod(node_lab, page):
    def expect_verdict(health):
        for view in ("Cluster", "Dashboard"):
            click(page, view, "link")
            expect(page.locator(f".{view.lower()} .verdict strong")).to_have_text(health)
        assert node_lab.run("status", "--json", code=None).data["health"] == health.lower()

    expect_verdict("Healthy")
    probe = {"name": "unready", "readinessProbe": {"tcpSocket": {"port": 1}}}
    patch = json.dumps({"spec": {"containers": [probe]}})
    options = ("--override-type=strategic", "--overrides", patch, f"--image={AGNHOST}")
    node_lab.kubectl("run", "unready", *options, "--", "pause")
    expect(page.locator("tr", has_text="unready").locator(".badge.warn")).to_have_text("Running")
    node_lab.remove_pod("unready")
    with node_lab.at_risk():
        click(page, "Cluster", "link")
        click(page, "Pause m1")
        expect_verdict("Failed")
        screenshot(page, "dashboard-failed")
        node_lab.run("start")
    expect_verdict("Healthy")


@pytest.mark.parametrize("width", [360, 768, 1024])
def test_every_view_fits_the_screen_in_russian(page, width):
    page.set_viewport_size({"width": width, "height": 900})
    click(page, "Switch theme")
    click(page, "RU")
    expect(page.locator("html")).to_have_attribute("lang", "ru")
    contents = {
        "cluster": ".chip",
        "dashboard": ".table table",
        "trace": ".waterfall .empty",
        "practice": ".task section .item",
        "reports": ".reports .empty",
    }
    for view, content in contents.items():
        page.locator(f"#top a[href='#{view}']").click()
        expect(page.locator(content).first).to_be_visible()
        expect(page.locator("#top [aria-current]")).to_have_text(re.compile("[а-я]"))  # noqa: RUF001
        screenshot(page, f"{view}-dark-ru-{width}")
        assert_fits(page)
