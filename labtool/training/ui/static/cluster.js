// The Cluster view: the live diagram, with the diagnosis and leaders above it and node controls beside it.
import { get, post, repeat } from "./api.js";
import { changeList, recordChanges } from "./changes.js";
import { componentPanel } from "./component.js";
import { diagnosisPanel } from "./diagnosis.js";
import { liveDiagram } from "./diagram.js";
import { badge, button, fill, h, section, spinner } from "./dom.js";
import { attempt } from "./errors.js";
import { t } from "./i18n.js";

export function clusterView(lab, signal) {
  const tiles = h("div.tiles");
  const side = h("aside.card");
  const powerError = h("div");
  let snapshot, image, selected, panel, busyNode;
  let vms = {};

  const { canvas, problem } = liveDiagram(signal, (next, svg) => {
    recordChanges(snapshot, next);
    snapshot = next;
    image = interactive(svg);
    fill(tiles, summary(snapshot));
    showSelection();
  });

  function interactive(svg) {
    for (const chip of svg.querySelectorAll(".chip")) {
      Object.assign(chip, { tabIndex: 0, role: "button", ariaLabel: chip.dataset.id });
      chip.onclick = () => select(chip.dataset.id === selected ? null : chip.dataset.id);
      chip.onkeydown = ({ key }) => void (["Enter", " "].includes(key) && chip.onclick());
      chip.onpointerenter = () => highlight(chip.dataset.id);
      chip.onpointerleave = () => highlight(selected);
    }
    return svg;
  }

  function highlight(id) {
    for (const link of image.querySelectorAll("[data-from]")) {
      const own = [link.dataset.from, link.dataset.to].includes(id);
      link.classList.toggle("faded", Boolean(id) && !own);
    }
    for (const chip of image.querySelectorAll(".chip")) chip.ariaPressed = chip.dataset.id === selected;
  }

  function select(id) {
    selected = id;
    panel = id && componentPanel(...id.split("/"), () => select(null));
    if (panel) fill(side, panel.elements);
    showSelection();
  }

  function showSelection() {
    highlight(selected);
    if (panel) return panel.update(snapshot);
    fill(
      side,
      h("a.notice", { href: "#practice" }, lab.blank ? t("Build a cluster by hand") : t("New to Kubernetes? Take the guided tour.")),
      section(t("Nodes"), snapshot.nodes.map(nodeRow)),
      powerError,
      section(t("Changes"), [changeList()]),
      section(t("Missing connections"), missingConnections(snapshot)),
      h("p.muted.tip", t("Select a component to see what it does, its connections, its manifest and its logs.")),
    );
  }

  async function power(node, action) {
    busyNode = node;
    showSelection();
    await attempt(powerError, () => post("cluster/power", { node, action }));
    if (lab.vms) await updateFaults();
    busyNode = null;
    showSelection();
  }

  async function updateFaults() {
    const next = await get("cluster/faults", {}, signal).catch(() => vms);
    if (JSON.stringify(next) === JSON.stringify(vms)) return;
    vms = next;
    if (snapshot) showSelection();
  }

  function nodeRow({ name, state }) {
    const up = state === "running";
    const vm = vms[name];
    const faulty = up && vm?.active.length > 0;
    const control = (action, label) => {
      const more = { ariaLabel: `${label} ${name}`, ariaDisabled: Boolean(busyNode) };
      const style = action === "restore" ? "small.primary" : "small";
      const element = button(label, () => busyNode || power(name, action), style, more);
      // Restore takes over the focus from the button that it replaces.
      element.dataset.id = ["stop", "cut-power", "restore"].includes(action) ? name : `${name}/${action}`;
      return element;
    };
    const fault = (action) => {
      const [label, status] = hardwareFaults()[action];
      return vm.active.includes(action) ? badge(status, "bad") : control(action, label);
    };
    const stop = vm ? control("cut-power", t("Cut power")) : control("stop", t("Stop"));
    return h(
      "div.item",
      h(
        "div.row",
        name === busyNode ? spinner() : h(up && !faulty ? "span.dot.good" : "span.dot.bad"),
        h("strong", name),
        h("span.grow.muted", up ? vm && t("VM") : t(state)),
        lab.power && (up && !faulty ? [control("pause", t("Pause")), stop] : control("restore", t("Restore"))),
      ),
      up && vm && h("div.row.wrap.hardware", vm.offered.map(fault)),
    );
  }

  if (lab.vms) repeat(updateFaults, 5000, signal);
  return h("div.view.cluster", h("div.column.grow", problem, diagnosisPanel(signal), tiles, canvas), side);
}

/** The button's label and the status of each fault of a virtual machine. */
function hardwareFaults() {
  return {
    clock: [t("Step clock"), t("clock stepped")],
    "slow-disk": [t("Slow disk"), t("disk is slow")],
    "disk-errors": [t("Fail disk"), t("disk fails")],
  };
}

function summary({ leaders, backends, instances }) {
  const tile = (name, label, ...content) => {
    const element = h("div.tile.card", h("span.muted", label), h("div.row", content));
    element.dataset.tile = name;
    return element;
  };
  const leaderTile = ([name, node]) => {
    const all = instances.filter(({ component }) => component === name);
    const up = all.filter(({ state }) => state === "running").length;
    const healthy = up === all.length && !all.some(({ problem }) => problem);
    return tile(
      name,
      t("{name} leader", { name: name.replace("kube-", "") }),
      node ? h("strong", node) : h("strong.bad", { title: t("not observed") }, "—"),
      badge(t("{up} of {all} running", { up, all: all.length }), healthy ? "good" : "warn"),
    );
  };
  const backendTile = ([name, servers]) => {
    const badges = Object.entries(servers).map(([node, status]) =>
      status === "UP" ? badge(`${node} ✓`, "good") : badge(`${node} ${status}`, "bad"),
    );
    return tile(name, t("{name} backends", { name }), badges.length ? badges : h("strong.bad", "—"));
  };
  return [Object.entries(leaders).map(leaderTile), Object.entries(backends).map(backendTile)];
}

function missingConnections({ connections }) {
  const missing = connections.filter(({ state }) => state === "missing");
  const groups = Map.groupBy(missing, (link) => `${link.source} → ${link.target}`);
  return [...groups].map(([route, links]) => {
    const nodes = links.map((link) => `${link.source_node} → ${link.target_node || "*"}`);
    return h("div.item", h("div.bad", route), h("small", nodes.join(", ")));
  });
}
