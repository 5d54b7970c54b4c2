"""The web UI's pages for a lab with several nodes."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from tests.helpers import pace
from tests.helpers.e2e.browsers import assert_fits, click, open_ui, screenshot, type_command

pytestmark = [pytest.mark.e2e, pytest.mark.observe, pytest.mark.feature("ui")]


def test_node_that_is_paused_during_a_diagnosis_is_named_soon_and_can_be_restored(ha_lab, tmp_path):
    with open_ui(ha_lab.cli, ha_lab.name, tmp_path, seconds=75) as page, ha_lab.at_risk():
        panel = page.locator(".diagnosis")
        for node, delay_ms in (("m1", 0), ("m2", 100), ("m3", 400)):
            expect(panel.locator(".dot.good")).to_be_visible()
            click(page, "Check again")
            page.wait_for_timeout(delay_ms)
            click(page, f"Pause {node}")
            expect(panel).to_contain_text(f"{node} is paused", timeout=pace.scaled(15) * 1000)
            expect(panel.get_by_role("status")).to_contain_text("Degraded")
            expect(panel).not_to_contain_text("did not finish")
            screenshot(page, "paused-during-diagnosis")
            click(page, f"Restore {node}")
            expect(page.get_by_role("button", name=f"Pause {node}")).to_be_visible()
            expect(page.get_by_role("alert")).to_have_count(0)
            assert set(ha_lab.states().values()) == {"running"}
        expect(panel.locator(".dot.good")).to_be_visible()
        page.set_viewport_size({"width": 390, "height": 1400})
        screenshot(page, "cluster-3-master-phone")
        assert_fits(page)


def test_every_page_shows_the_worker_and_its_loss(worker_lab, tmp_path):
    with open_ui(worker_lab.cli, worker_lab.name, tmp_path, seconds=75) as page:
        read_log_of_kubelet(page, "w1")
        click(page, "Trace", "link")
        click(page, "Run trace")
        expect(page.locator(".waterfall h2")).to_contain_text("started on w1")
        click(page, "Practice", "link")
        for node in ("w1", "m1"):
            click(page, node)
            expect(page.locator(".xterm-rows")).to_contain_text(node)
            type_command(page, "echo on-$(hostname)")
            expect(page.locator(".xterm-rows")).to_contain_text(f"on-{node}")
        worker_lab.script("w1", "echo kept >/tmp/notes")
        with worker_lab.at_risk():
            click(page, "Cluster", "link")
            click(page, "Stop w1")
            expect(page.locator(".causes")).to_contain_text("w1 is off")
            expect_node_status(page, "w1", "NotReady", "bad")
            click(page, "Reports", "link")
            page.get_by_label("Checks").select_option("KUBELET")
            click(page, "Run verify")
            expect(page.frame_locator(".report").locator("body")).to_contain_text("w1 is off")
            screenshot(page, "reports-worker-off")
            click(page, "Cluster", "link")
            click(page, "Restore w1")
            expect(page.locator(".diagnosis .dot.good")).to_be_visible()
            expect_node_status(page, "w1", "Ready", "good")
        assert worker_lab.script("w1", "cat /tmp/notes; rm /tmp/notes") == "kept\n"


def read_log_of_kubelet(page, node):
    click(page, f"{node}/kubelet")
    click(page, "Logs")
    expect(page.locator("aside .log")).to_contain_text(re.compile(rf"\b{node}\b"))
    page.keyboard.press("Escape")


def expect_node_status(page, node, status, tone):
    click(page, "Dashboard", "link")
    click(page, "Nodes")
    row = page.locator("tbody tr", has=page.get_by_role("button", name=node))
    expect(row.locator(f".badge.{tone}")).to_have_text(status)
