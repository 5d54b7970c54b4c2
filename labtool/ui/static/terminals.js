// Terminals on the nodes. They outlive the view, so a shell survives a look at another one.
import { openTerminalSocket } from "./api.js";
import { copyable, empty, failure, fill, h, segmented } from "./dom.js";
import { t } from "./i18n.js";

const terminals = new Map();
let current;
let library;

// Ctrl+W deletes a word in a shell, but the browser takes it to close the tab.
addEventListener("beforeunload", (event) => document.activeElement.closest(".xterm") && event.preventDefault());

export function terminalPanel(lab) {
  const bar = h("div.row.wrap");
  const screen = h("div.screen");
  const element = h("div.card.terminals", bar, screen);

  async function show(node, focus = false) {
    current = node;
    const nodes = Object.fromEntries(lab.nodes.map((name) => [name, name]));
    fill(bar, segmented(nodes, node, (name) => show(name, true)), h("span.grow"), h("small", t("Shift+Esc leaves the terminal")));
    if (!lab.terminals) {
      const text = t("xterm.js could not be downloaded. Use your own terminal:");
      return fill(screen, empty(t("Terminals are unavailable"), text, copyable(`labtool shell ${lab.name} ${node}`)));
    }
    try {
      const xterm = await (library ??= loadLibrary());
      if (current !== node || !screen.isConnected) return;
      if (!terminals.has(node)) terminals.set(node, createTerminal(xterm, node, screen));
      fill(screen, terminals.get(node).element.parentElement);
      if (focus) terminals.get(node).focus();
    } catch (error) {
      fill(screen, failure(error));
    }
  }

  show(lab.nodes.includes(current) ? current : lab.first_node);
  return { element, show };
}

async function loadLibrary() {
  const styles = new Promise((onload) => document.head.prepend(h("link", { rel: "stylesheet", href: "xterm/xterm.css", onload })));
  const [core, fit] = await Promise.all([import("./xterm/xterm.mjs"), import("./xterm/addon-fit.mjs"), styles]);
  return { ...core, ...fit };
}

function createTerminal({ Terminal, FitAddon }, node, screen) {
  const { fontFamily, backgroundColor: background } = getComputedStyle(screen);
  const terminal = new Terminal({ fontFamily, fontSize: 15, scrollback: 5000, minimumContrastRatio: 4.5, theme: { background, foreground: "#dfe6f0" } });
  const fit = new FitAddon();
  const host = h("div");
  let socket;
  const send = (message) => socket.readyState === WebSocket.OPEN && socket.send(message);
  const sendSize = () => send(`${terminal.cols}x${terminal.rows}`);

  function connect() {
    socket = Object.assign(openTerminalSocket(node), {
      binaryType: "arraybuffer",
      onopen: sendSize,
      onmessage: ({ data }) => terminal.write(new Uint8Array(data)),
      onclose: () => terminal.writeln(`\r\n${t("Disconnected. Press Enter to reconnect.")}`),
    });
  }

  fill(screen, host);
  terminal.loadAddon(fit);
  terminal.open(host);
  connect();
  terminal.onResize(sendSize);
  terminal.onData((data) => {
    if (socket.readyState === WebSocket.CLOSED && data === "\r") connect();
    else send(new TextEncoder().encode(data));
  });
  terminal.attachCustomKeyEventHandler((event) => {
    if (event.shiftKey && event.key === "Escape") document.querySelector(".terminals [aria-pressed=true]").focus();
    else if (event.ctrlKey && event.shiftKey && event.code === "KeyC") navigator.clipboard.writeText(terminal.getSelection());
    else return true;
    event.preventDefault();
    return false;
  });
  new ResizeObserver(() => host.offsetWidth && fit.fit()).observe(host);
  return terminal;
}
