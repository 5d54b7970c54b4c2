// Requests to labtool. The token leaves the address bar at once: the page may be projected.
import { language, t } from "./i18n.js";

export function takeToken() {
  if (!location.hash.startsWith("#token=")) return;
  sessionStorage.token = location.hash.slice("#token=".length);
  history.replaceState(null, "", location.pathname);
}

// The links of a class outlive its server, but each `labtool ui` has its own address.
let hasLastingLink = true;
export const setLastingLink = (value) => (hasLastingLink = value);

const unreachable = () =>
  hasLastingLink
    ? t("Cannot reach the server. This page reconnects when it is back.")
    : t("Cannot reach labtool ui. If it has stopped, run labtool ui again and open the new address that it prints.");

/** An error is `offline` if it concerns the whole page, whose banner then explains it. */
async function request(url, options) {
  const headers = { Authorization: `Bearer ${sessionStorage.token}` };
  const response = await fetch(`api/${url}`, { ...options, headers }).catch(() => null);
  // A reverse proxy responds with its own error page while the server is down.
  if (!response || (response.status >= 502 && !response.headers.get("Content-Type")?.includes("json"))) {
    throw Object.assign(new Error(unreachable()), { offline: true });
  }
  const locked = response.status === 423; // a task hides the view
  if (locked) dispatchEvent(new Event("labchange"));
  const body = await response.json();
  if (!response.ok) throw Object.assign(new Error(t(body.error)), { locked, offline: body.offline || response.status === 403 });
  return body;
}

const encode = (values) => new URLSearchParams({ ...values, lang: language });
export const get = (path, values, signal) => request(`${path}?${encode(values)}`, { signal });
export const post = (path, values) => request(path, { method: "POST", body: encode(values) });
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

export function openTerminalSocket(node, id) {
  const url = `${location.origin.replace("http", "ws")}${location.pathname}terminal?${encode({ node, id })}`;
  return new WebSocket(url, ["labtool", sessionStorage.token]);
}

/** Repeats an action until the signal aborts, pausing while the tab is hidden. */
export async function repeat(action, ms, signal) {
  while (!signal?.aborted) {
    if (!document.hidden) await action();
    await sleep(document.hidden ? 500 : ms);
  }
}
