// The Dashboard view: the cluster's objects as kubectl lists them.
import { get, repeat } from "./api.js";
import { verdictLink } from "./diagnosis.js";
import { badge, button, closeButton, empty, failure, fill, h, loading, logText, option, section, sourceText, tabs } from "./dom.js";
import { t } from "./i18n.js";

const GOOD = /^(Running|Ready|Active|Bound|Available|Completed?|Succeeded)$/;
const BAD = /Err|Fail|BackOff|NotReady|Unknown|Lost|Evicted|OOM/;
// The filter and the count cover all rows, but drawing thousands would stall the page.
const MAX_DRAWN = 500;
const chosen = { kind: "Pods", namespace: "" };

export function dashboardView(lab, signal) {
  const menu = h("nav.menu");
  const title = h("h2.grow");
  const body = h("div.card.table");
  const side = h("aside.card", { hidden: true });
  const search = h("input", { type: "search", placeholder: t("Filter"), ariaLabel: t("Filter"), oninput: draw });
  const namespaces = h("select", { ariaLabel: t("Namespace"), onchange: () => choose({ namespace: namespaces.value }) });
  let listing;

  function choose(change) {
    Object.assign(chosen, change);
    reset();
    load();
  }

  function reset() {
    const item = (kind) => button(kind, () => choose({ kind }), "quiet", { ariaPressed: kind === chosen.kind });
    fill(menu, Object.entries(lab.resources).map(([name, kinds]) => section(t(name), kinds.map(item))));
    fill(title, chosen.kind);
    fill(body, loading());
    listing = null;
    side.hidden = true;
  }

  async function load() {
    const { kind, namespace } = chosen;
    const result = await get("dashboard/list", { resource: kind.toLowerCase(), namespace }).catch((error) => error);
    if (kind !== chosen.kind || namespace !== chosen.namespace) return;
    if (result instanceof Error) {
      listing = null;
      return fill(body, failure(result));
    }
    if (namespace && !result.namespaces.includes(namespace)) return choose({ namespace: "" }); // it was deleted
    if (JSON.stringify(result) === JSON.stringify(listing)) return;
    if (String(result.namespaces) !== String(listing?.namespaces)) {
      fill(namespaces, option("", t("All namespaces")), result.namespaces.map((name) => option(name)));
    }
    Object.assign(namespaces, { value: namespace, hidden: !result.namespaced });
    listing = result;
    draw();
  }

  function draw() {
    if (!listing) return;
    const wanted = search.value.trim().toLowerCase();
    const rows = listing.rows.filter((row) => `${row.namespace} ${row.cells}`.toLowerCase().includes(wanted));
    fill(title, chosen.kind, " ", badge(String(rows.length)));
    if (!rows.length) return fill(body, empty(t("No resources found"), t("Try another namespace or filter.")));
    const withNamespace = listing.namespaced && !chosen.namespace;
    const [first, ...others] = listing.columns;
    const line = (row) =>
      h(
        "tr",
        { onclick: () => inspect(row) },
        h("td", button(row.cells[0], null, "text")),
        withNamespace && h("td.muted", row.namespace),
        others.map((column, index) => cell(column, String(row.cells[index + 1] ?? ""), row.cells[listing.columns.indexOf("Ready")])),
      );
    const head = [first, withNamespace && "Namespace", ...others].map((name) => name && h("th", name));
    fill(
      body,
      rows.length > MAX_DRAWN && h("div.notice", t("Showing {shown} of {all}. Use the filter to find the others.", { shown: MAX_DRAWN, all: rows.length })),
      h("table", h("thead", h("tr", head)), h("tbody", rows.slice(0, MAX_DRAWN).map(line))),
    );
  }

  function inspect({ name, namespace }) {
    const target = { resource: chosen.kind.toLowerCase(), name, namespace };
    const pages = { YAML: () => get("dashboard/yaml", target).then(sourceText) };
    if (chosen.kind === "Pods") pages[t("Logs")] = () => get("dashboard/log", target).then(logText);
    const close = closeButton(() => (side.hidden = true));
    fill(side, h("div.row", h("h2.grow", name), badge(namespace), close), tabs(pages));
    side.hidden = false;
    close.focus();
  }

  reset();
  repeat(load, 5000, signal);
  const verdict = !lab.hidden.includes("cluster") && verdictLink(signal);
  return h("div.view.dashboard", menu, h("div.column.grow", verdict, h("div.row.wrap", title, search, namespaces), body), side);
}

/** `ready` is a pod's count of ready containers, such as "1/2". A pod is Running even if none is. */
function statusTone(status, ready = "") {
  const [up, all] = ready.split("/");
  if (status === "Running" && all && up !== all) return "warn";
  if (GOOD.test(status)) return "good";
  return BAD.test(status) ? "bad" : "warn";
}

function cell(column, text, ready) {
  if (column === "Status" || text === "Warning") return h("td", badge(text, statusTone(text, ready)));
  return h(column === "Message" ? "td.message" : text === "<none>" ? "td.muted" : "td", text);
}
