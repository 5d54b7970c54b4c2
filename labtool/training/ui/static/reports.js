// The Reports view: runs `labtool verify` or `labtool etcd drill` and shows its HTML report.
import { get } from "./api.js";
import { button, empty, failure, field, fill, h, option, reportFrame, saveButton, segmented } from "./dom.js";
import { t } from "./i18n.js";
import { jobRunner } from "./job.js";

export function reportsView(lab, signal) {
  const area = h("select", option("", t("All checks")));
  const fault = h("select");
  const verify = button(t("Run verify"), () => job.run("verify", { area: area.value }), "primary");
  const drill = button(t("Run drill"), () => job.run("drill", { fault: fault.value }), "primary");
  const result = h("div.card.column.grow");
  const save = h("div.column");
  const choices = h("div");
  const titles = { verify: t("Verify"), drill: t("etcd drill") };

  function showReport(results, action) {
    const report = results[action]?.report;
    fill(save, report && saveButton(`${action}.html`, report));
    fill(result, report ? reportFrame(report) : empty(t("No report yet"), t("Run verify or a drill to see its report here.")));
  }

  /** Shows the latest job's report. The other kind of report stays available. */
  async function update({ running, action }) {
    verify.disabled = drill.disabled = result.hidden = choices.hidden = Boolean(running);
    if (running) return;
    try {
      const results = await get("reports/results");
      const shown = action ?? Object.keys(results)[0];
      fill(choices, Object.keys(results).length > 1 && segmented(titles, shown, (chosen) => showReport(results, chosen)));
      showReport(results, shown);
    } catch (error) {
      fill(result, failure(error));
    }
  }

  const job = jobRunner("reports", signal, update, 24);
  get("reports/options").then(
    ({ areas, faults }) => {
      area.append(...areas.map((name) => option(name)));
      fill(fault, Object.entries(faults).map(([id, name]) => option(id, name)));
      // The faults before this one are limited to the time of a failover, which needs another member.
      if (lab.etcd_members === 1) fault.value = Object.keys(faults).find((id) => faults[id] === "kill-all");
    },
    (error) => fill(result, failure(error)),
  );
  const card = (title, text, ...controls) => h("div.card.stack", h("h2", title), h("p.muted", text), controls);
  const forms = h(
    "div.column.forms",
    card(titles.verify, t("Runs functional checks on every component and port, and names the cause of any failure."), field(t("Checks"), area), verify),
    card(titles.drill, t("Injects a fault under load, then checks that no acknowledged write was lost. You can watch it in the Cluster view."), field(t("Fault"), fault), drill),
    save,
  );
  return h("div.view.reports", forms, h("div.column.grow", job.element, choices, result));
}
