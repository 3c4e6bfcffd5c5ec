// Routers and commands as processes, and pages that import the packed package.

import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { after } from "node:test";

import { chromium } from "playwright-core";

const TYPES = { js: "text/javascript", wasm: "application/wasm" };
const PAGE = '<!doctype html><script type="importmap">{"imports": {"mainspring": "/dist/index.js"}}</script>';

const site = createServer(async (request, response) => {
  const file = /^\/dist\/\w+\.(js|wasm)$/.exec(request.url);
  response.setHeader("Content-Type", file ? TYPES[file[1]] : "text/html");
  response.end(file ? await readFile(`node_modules/mainspring${request.url}`) : PAGE);
});
await once(site.listen(0, "127.0.0.1"), "listening");

// The browser resolves no name but this one, which stands for a foreign site.
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM,
  ignoreDefaultArgs: ["--disable-back-forward-cache"],
  args: ["--disable-quic", "--host-resolver-rules=MAP foreign.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
});
after(() => Promise.all([browser.close(), site.close()]));

export const siteAt = (host) => `http://${host}:${site.address().port}`;

/** Opens a page. An exception that the page does not catch fails the test. */
export async function open(test, url = siteAt("127.0.0.1")) {
  const page = await browser.newPage();
  const errors = [];
  page.on("pageerror", (error) => errors.push(error));
  page.setDefaultTimeout(60_000);
  test.after(async () => {
    await page.close();
    if (errors.length > 0) throw errors[0];
  });
  await page.goto(url);
  return page;
}

/** Starts the command, until the end of the test. `says` waits for a line of either output. */
export function start(test, args, input = "") {
  const child = spawn("sh", ["-c", 'exec "$MAINSPRING" "$@" 2>&1', "sh", ...args]);
  const exited = once(child, "exit");
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const kill = () => (child.kill("SIGKILL"), exited);
  child.stdin.on("error", () => undefined).end(input);
  test.after(kill);

  async function says(wanted) {
    for (let line = await lines.next(); !line.done; line = await lines.next()) {
      if (line.value.includes(wanted)) return line.value;
    }
    throw new Error(`mainspring ${args.join(" ")} has ended without ${wanted}`);
  }
  return { says, kill, signal: (name) => child.kill(name) };
}

/** A URL with a port that is free, and below those that the system hands out. */
export async function freeUrl() {
  for (;;) {
    const [probe, port] = [createServer(), randomInt(11_000, 30_000)];
    const isFree = await once(probe.listen(port, "127.0.0.1"), "listening").then(() => true, () => false);
    await once(probe.close(), "close");
    if (isFree) return `ws://127.0.0.1:${port}`;
  }
}

export async function startRouter(test, args = [], url = undefined) {
  url ??= await freeUrl();
  const router = start(test, ["router", "--bind", url, ...args]);
  await router.says("listening at");
  return { ...router, url };
}
