// The side panel for one component on one node.
import { get } from "./api.js";
import { badge, closeButton, copyable, fill, h, logText, section, sourceText, tabs } from "./dom.js";
import { t } from "./i18n.js";

export function componentPanel(node, component, onclose) {
  const status = h("div.row");
  const observed = h("div.stack");
  const load = (path, show) => () => get(`cluster/${path}`, { node, component }).then(show);
  const pages = {
    [t("About")]: load("explanation", (about) => explanation(about, observed)),
    [t("Manifest")]: load("manifest", sourceText),
    [t("Logs")]: load("log", logText),
  };

  function update({ instances, connections }) {
    const instance = instances.find((one) => one.node === node && one.component === component);
    const { state = "not running", role = "", problem, watches = [] } = instance ?? {};
    const outgoing = connections.filter((link) => link.source === component && link.source_node === node);
    const incoming = connections.filter((link) => link.target === component && link.target_node === node);
    fill(status, badge(node), badge(t(state), state === "running" ? "good" : "bad"), badge(t(role), problem && "bad"));
    fill(
      observed,
      section(t("Connects to"), outgoing.map((link) => connection(link.target, link.target_node, link))),
      section(t("Clients"), incoming.map((link) => connection(link.source, link.source_node, link))),
      watches.length > 0 && section(t("Watches"), [h("div.row.wrap", watches.map((name) => badge(name)))]),
    );
  }

  return { elements: [h("div.row", h("h2.grow", component), closeButton(onclose)), status, tabs(pages)], update };
}

function connection(name, node, { state, port, tls, identity, reason }) {
  const tone = { established: "good", missing: "bad" }[state];
  return h(
    "div.item",
    h("div.row", h("span.grow", name, " ", h("span.muted", node)), badge(t(state), tone)),
    h("small", [port, tls, identity, t(reason)].filter(Boolean).join(" · ")),
  );
}

function explanation(about, observed) {
  const port = ({ number, protocol, tls, purpose }) =>
    h("div.item", `${number}/${protocol} `, tls && badge("TLS"), h("small", t(purpose)));
  const certificate = ({ subject, path, expires }) =>
    h("div.item", subject, h("small", path), h("small", `${t("expires")} ${expires}`));
  return h(
    "div.stack",
    h("p", about.purpose),
    h("div.notice.warn", h("h3", t("If it fails")), about.without_it),
    section(t("Runs as"), [t(about.runs_as), " ", copyable(about.defined_in)]),
    observed,
    section(t("Ports"), about.ports.map(port)),
    section(t("Certificates"), about.certificates.map(certificate)),
  );
}
