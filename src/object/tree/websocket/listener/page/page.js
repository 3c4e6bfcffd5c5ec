// The live page of a router. Names and values come from clients, so they reach the page only as `textContent`.

"use strict";

/**
 * @template T
 * @typedef {{total: number, rows: T[]}} Some the first few of many
 */
/**
 * @typedef {{value: string | null, is_binary: boolean, format: string[], bytes: number, age: number,
 *            stale: string | null}} State
 * @typedef {{name: string, tags: string[], state: State | null, exposer: string | null,
 *            standbys: Some<string>, observers: Some<string>}} SharedObject
 * @typedef {{name: string, objects: number, exposers: Some<string>, observers: Some<string>}} Tag
 * @typedef {{name: string, address: string, token: string | null, contracts: number, age: number}} Client
 * @typedef {{is_root: boolean, reaches_root: boolean, has_tokens: boolean, objects: Some<SharedObject>,
 *            tags: Some<Tag>, clients: Some<Client> | null}} View
 * @typedef {[text: string, classes?: string]} Cell
 */

const PAUSE_MS = 500;
const TIMEOUT_MS = 10_000;

/** @param {string} id */
const element = (id) => /** @type {HTMLInputElement} */ (document.getElementById(id));

/** Only this variable has the token: no URL and no storage. */
let token = "";

/** @param {number} seconds */
function timeText(seconds) {
  if (seconds < 60) return `${seconds.toFixed(1)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} days`;
}

/**
 * Escapes control characters as JSON does. Some reverse the text behind them, so one name could pose as another.
 * @param {string} text
 */
function printable(text) {
  const controls = /(?![\t\n\r])[\p{Control}\p{Bidi_Control}\u2028\u2029]/gu;
  return text.replace(controls, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** @param {State} state */
function summary({ is_binary: isBinary, format, bytes }) {
  const size = bytes === 1 ? "1 byte" : `${bytes.toLocaleString("en")} bytes`;
  const encodings = format.length > 0 ? ` (format: ${format.join(", ")})` : "";
  return `${size}, ${isBinary ? "binary" : "at another node"}${encodings}`;
}

/** @type {(text: string | null, classes?: string) => Cell} */
const cellOf = (text, classes) => (text ? [text, classes] : ["–", "none empty"]);

/** @param {Some<string>} names */
function namesCell({ total, rows }) {
  return cellOf(rows.join(", ") + (total > rows.length ? ` and ${total - rows.length} more` : ""));
}

/** @type {(object: SharedObject) => Cell} */
function valueCell({ state, observers }) {
  if (!state) return [observers.total ? "no state yet" : "not observed", "none"];
  const [value, kind] = state.value === null ? [summary(state), "none"] : [state.value, "json"];
  return state.stale ? [`${value} (stale: ${state.stale})`, `${kind} stale`] : [value, kind];
}

/** @type {(object: SharedObject) => Cell[]} */
function objectCells(object) {
  const isFromAbove = !object.exposer && object.state && !object.state.stale;
  return [
    [object.name, "json"],
    cellOf(object.tags.join(" "), "json"),
    valueCell(object),
    object.state ? [timeText(object.state.age), "number"] : ["–", "number none empty"],
    isFromAbove ? ["upstream", "none"] : cellOf(object.exposer),
    namesCell(object.standbys),
    namesCell(object.observers),
  ];
}

/** @type {(tag: Tag) => Cell[]} */
function tagCells({ name, objects, exposers, observers }) {
  return [[name, "json"], [String(objects), "number"], namesCell(exposers), namesCell(observers)];
}

/** @type {(client: Client) => Cell[]} */
function clientCells({ name, address, token: tokenName, contracts, age }) {
  return [[name], [address], cellOf(tokenName), [String(contracts), "number"], [timeText(age), "number"]];
}

/**
 * Changes only the cells that differ, so that a selection stays.
 * @template T
 * @param {string} id
 * @param {Some<T> | null} items
 * @param {(item: T) => Cell[]} cellsOf
 */
function showTable(id, items, cellsOf) {
  const section = element(id);
  const [body, count] = [section.querySelector("tbody"), section.querySelector(".count")];
  section.hidden = !items;
  if (!body || !count) return;

  const { total, rows } = items ?? { total: 0, rows: [] };
  count.textContent = total > rows.length ? `the first ${rows.length} of ${total}` : String(total);
  while (body.rows.length > rows.length) body.deleteRow(-1);
  const labels = section.querySelectorAll("th");
  rows.forEach((item, index) => {
    const row = body.rows[index] ?? body.insertRow();
    cellsOf(item).forEach(([text, classes = ""], column) => {
      const cell = row.cells[column] ?? row.insertCell();
      const shown = printable(text);
      if (cell.textContent !== shown) cell.textContent = shown;
      cell.dataset["label"] = labels[column]?.textContent ?? "";
      cell.className = classes;
    });
  });
}

/** @type {(text: string, isLive: boolean) => void} */
function showStatus(text, isLive) {
  element("status").textContent = text;
  element("status").classList.toggle("live", isLive);
  document.body.classList.toggle("outdated", !isLive);
}

/** @param {View | null} view */
function showView(view) {
  showTable("objects", view && view.objects, objectCells);
  showTable("tags", view?.tags.total ? view.tags : null, tagCells);
  showTable("clients", view && view.clients, clientCells);
}

/** Returns false if asking again is of no use before the next token. */
async function refresh() {
  const response = await fetch(`objects?filter=${encodeURIComponent(element("filter").value)}`, {
    headers: token ? { Authorization: `Bearer ${token}` } : {},
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  if (!response.ok) {
    const needsToken = response.status === 401;
    showStatus(needsToken ? await response.text() : `the router answers with status ${response.status}`, false);
    if (needsToken) showView(null);
    return !needsToken;
  }

  /** @type {View} */
  const view = await response.json();
  const live = view.is_root ? "live" : "live: the objects that pass this router";
  showStatus(view.reaches_root ? live : "this router does not reach its root", view.reaches_root);
  showView(view);
  element("login").hidden = Boolean(view.clients) || !view.has_tokens;
  return true;
}

/** @returns {Promise<void>} */
function nextToken() {
  element("login").hidden = false;
  return new Promise((resolve) => element("login").addEventListener("submit", () => resolve(), { once: true }));
}

element("login").addEventListener("submit", (event) => {
  event.preventDefault();
  // A browser calls a page secure if it has come by TLS, or from the loopback.
  if (!isSecureContext && !confirm("This page has no TLS, so the network can read the token. Send it anyway?")) {
    return event.stopImmediatePropagation();
  }
  // A header cannot have other characters, and no token has them.
  token = element("token").value.trim().replace(/[^!-~]/g, "?");
  element("token").value = "";
});

async function keepRefreshing() {
  for (;;) {
    const goesOn = await refresh().catch(() => {
      showStatus("the router does not answer", false);
      return true;
    });
    await (goesOn ? new Promise((resolve) => setTimeout(resolve, PAUSE_MS)) : nextToken());
  }
}

void keepRefreshing();
