// The packed package and the router's page, in a real browser.

import assert from "node:assert/strict";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { test } from "node:test";

import * as vite from "vite";

import { freeUrl, open, siteAt, start, startRouter } from "./support.mjs";

const LIMIT = { timeout: 120_000 };
const TEMPERATURE = ['"temperature"', "--tag", '"room"'];
const [ADMIN, GUEST] = ["admin-0123456789", "guest-0123456789"];

await writeFile("tokens.json", JSON.stringify([
  { name: "admin", token: ADMIN, observe: true, expose: true },
  { name: "guest", token: GUEST, observe: ["room"] },
]));

/** Runs an example of the manual in a page, which has a function `show`. */
async function runExample(page, number, url) {
  const example = (await readFile(process.env.MANUAL, "utf8")).split("```js\n")[number].split("```")[0];
  await page.evaluate(() => (window.show = (value) => (window.shown ??= []).push(value)));
  await page.addScriptTag({ type: "module", content: example.replace("ws://127.0.0.1:3001", url) });
}

test("the first example observes, and survives a restart of its router", LIMIT, async (t) => {
  const [page, url] = [await open(t), await freeUrl()];
  await runExample(page, 1, url);
  let router = await startRouter(t, [], url);
  const first = start(t, ["expose", ...TEMPERATURE, "-u", url], "21.5\n");
  await page.waitForFunction(() => window.shown?.includes(21.5));

  await Promise.all([router.kill(), first.kill()]);
  router = await startRouter(t, [], url);
  start(t, ["expose", ...TEMPERATURE, "-u", url], "very cold\n");
  await page.waitForFunction(() => window.shown.includes("very cold"));
});

test("the second example exposes, and survives a restart of its router", LIMIT, async (t) => {
  const [page, router] = [await open(t), await startRouter(t)];
  await runExample(page, 2, router.url);
  const ask = (number) => start(t, ["observe", number, "--tag", '"square"', "-u", router.url]);
  await ask("12").says("144");

  await router.kill();
  await startRouter(t, [], router.url);
  await ask("5").says("25");
});

test("two exchanges have all four contracts, large states and an orderly end", LIMIT, async (t) => {
  const [page, router] = [await open(t), await startRouter(t, ["--state-max", "2MiB"])];
  const seen = await page.evaluate(async (url) => {
    const { connect } = await import("mainspring");
    const [near, far] = await Promise.all([connect(url), connect(url)]);
    const photo = { tags: ["photos"], name: { id: 1 } };
    const [sinks, photos] = [near.expose(photo), far.observeTag("photos")];
    const sink = (await sinks.next()).value;
    const states = (await photos.next()).value;

    const bytes = Uint8Array.from({ length: 1 << 20 }, (_, at) => at % 251);
    sink.publishBytes(bytes, ["PNG"]);
    const large = (await states.next()).value;
    let refusal;
    try {
      sink.publishBytes(new Uint8Array(3 << 20));
    } catch (error) {
      refusal = error.message;
    }

    sink.publish({ last: true });
    const hasDelivered = await near.close(60_000);
    await sink.ended;
    let last;
    for await (last of states);
    return {
      descriptor: states.descriptor,
      isWhole: large.data.length === bytes.length && large.data.every((byte, at) => byte === bytes[at]),
      large: [large.format, large.stale],
      refusal,
      end: [hasDelivered, sink.signal.aborted, sink.publish(1), (await sinks.next()).done, near.isConnected],
      last: [last.data, last.stale, last.version.number > large.version.number],
    };
  }, router.url);

  assert.deepEqual(seen, {
    descriptor: { name: { id: 1 }, tags: ["photos"] },
    isWhole: true,
    large: [["PNG"], null],
    refusal: "the state has 3145728 bytes, and may have 2097152",
    end: [true, true, false, true, false],
    last: [{ last: true }, "exposer_lost", true],
  });
});

for (const mode of ["development", "production"]) {
  test(`a Vite project without settings works in ${mode}`, LIMIT, async (t) => {
    const router = await startRouter(t);
    start(t, ["expose", ...TEMPERATURE, "-u", router.url], "21.5\n");
    await writeFile("index.html", '<!doctype html><script type="module" src="/main.js"></script>');
    await writeFile("main.js", `
      import { connect } from "mainspring";
      import address from "mainspring/engine_bg.wasm?url";

      window.shown = connect("${router.url}", location.search ? { wasm: address } : {})
        .then((exchange) => exchange.observe({ tags: ["room"], name: "temperature" }).next())
        .then((next) => next.value.data, String);
    `);

    // Vite's command sets this, once for its process.
    process.env.NODE_ENV = mode;
    const address = { host: "127.0.0.1", port: Number(new URL(await freeUrl()).port) };
    const config = { logLevel: "warn", server: address, preview: address };
    if (mode === "production") {
      await vite.build(config);
      const script = (await readdir("dist/assets")).find((name) => name.endsWith(".js"));
      assert.ok((await readFile(`dist/assets/${script}`)).length < 100_000, "the script has the wasm module inside");
    }
    const server = await (mode === "production" ? vite.preview(config) : (await vite.createServer(config)).listen());
    t.after(() => server.close());

    for (const query of ["", "?address"]) {
      const page = await open(t, server.resolvedUrls.local[0] + query);
      assert.equal(await page.evaluate(() => window.shown), 21.5);
    }
  });
}

test("the address of the wasm file can be given, also after a failure", LIMIT, async (t) => {
  const [page, router] = [await open(t), await startRouter(t)];
  await page.route("**/engine_bg.wasm", (route) => route.fulfill({ status: 404 }));
  await page.route("**/moved.wasm", (route) => route.fulfill({ path: "node_modules/mainspring/dist/engine_bg.wasm" }));
  const attempt = (options) => page.evaluate(
    async (args) => (await import("mainspring")).connect(...args).then(() => "connected", String),
    [router.url, options],
  );
  assert.match(await attempt({}), /cannot load engine_bg.wasm \(the option "wasm"/);
  assert.equal(await attempt({ wasm: "/moved.wasm" }), "connected");
});

test("an exposer whose timers never fire, as in a hidden tab, sends large and many states", LIMIT, async (t) => {
  // No ping of the router comes in time to wake the page.
  const [page, router] = [await open(t), await startRouter(t, ["--state-max", "4MiB", "--client-timeout", "10m"])];
  const seen = await page.evaluate(async (url) => {
    window.setTimeout = window.setInterval = () => 0;
    const { connect } = await import("mainspring");
    const [near, far] = await Promise.all([connect(url), connect(url)]);
    const sinks = near.exposeTag("blobs");
    const arrives = async (sizes) => {
      const streams = sizes.map((name) => far.observe({ tags: ["blobs"], name }));
      for (const { value: sink } of await Promise.all(sizes.map(() => sinks.next()))) {
        sink.publishBytes(new Uint8Array(sink.descriptor.name));
      }
      const states = await Promise.all(streams.map((stream) => stream.next()));
      return states.every(({ value }, at) => value.bytes.length === sizes[at]);
    };
    const many = Array.from({ length: 100 }, (_, at) => 10_000 + at);
    return [await arrives([3 << 20]), await arrives(many), await near.close()];
  }, router.url);
  assert.deepEqual(seen, [true, true, true]);
});

/** Opens a page that is the elected exposer of the object 1. It has `exchange`, and its latest `sink`. */
async function openElected(t) {
  // The router's limit of silence ends no connection in time.
  const [page, router] = [await open(t), await startRouter(t, ["--client-timeout", "10m"])];
  const observer = start(t, ["observe", "1", "--json", "-u", router.url]);
  await page.evaluate(async (url) => {
    window.exchange = await (await import("mainspring")).connect(url);
    void (async () => {
      for await (window.sink of window.exchange.expose({ name: 1 })) window.sink.publish("page");
    })();
  }, router.url);
  await observer.says('"page"');
  return { page, observer, standBy: () => start(t, ["expose", "1", "-u", router.url], "standby\n") };
}

const leave = (page, host = "127.0.0.1") => page.goto(`${siteAt(host)}/other`);
// A page from the cache does not load again.
const comeBack = (page) => page.goBack({ waitUntil: "commit" });

// Chromium runs a page's tasks between `pagehide` and `freeze` only on the way to a page of the same site.
for (const host of ["127.0.0.1", "foreign.test"]) {
  test(`a page that is left for ${host} gives up its contracts, and has them again on its return`, LIMIT, async (t) => {
    const { page, observer, standBy } = await openElected(t);
    await page.evaluate(() => {
      window.seen = [];
      window.exchange.addEventListener("status", () => window.seen.push(window.exchange.isConnected));
      addEventListener("pagehide", () => window.sink.publish("farewell"));
    });
    for (let round = 0; round < 2; round++) {
      const standby = standBy();
      await leave(page, host);
      await observer.says('"standby"');
      await standby.kill();
      await comeBack(page);
      await observer.says('"stale":null,"value":"farewell"');
    }
    assert.deepEqual(await page.evaluate(() => window.seen), [false, true, false, true]);
  });

  test(`a page that is left for ${host} with a backlog gives up its contracts, too`, LIMIT, async (t) => {
    const { page, observer, standBy } = await openElected(t);
    standBy();
    await page.evaluate(() => addEventListener("pagehide", () => window.sink.publishBytes(new Uint8Array(15 << 20))));
    await leave(page, host);
    await observer.says('"standby"');
  });
}

const DEPARTURES = {
  "a link": leave,
  "a link to another site": (page) => leave(page, "foreign.test"),
  "a reload": (page) => page.reload(),
};
for (const [name, depart] of Object.entries(DEPARTURES)) {
  // A state above 16 KiB normally waits until the router has confirmed the one before.
  for (const size of [10, 90_000]) {
    test(`the ${size} bytes that a late pagehide handler publishes arrive after ${name}`, LIMIT, async (t) => {
      const { page, observer } = await openElected(t);
      const farewell = "x".repeat(size);
      await page.evaluate((text) => {
        addEventListener("pagehide", () => window.sink.publish("first"));
        addEventListener("pagehide", async () => window.sink.publish(await text));
      }, farewell);
      await depart(page);
      assert.ok((await observer.says("exposer_lost")).includes(farewell));
    });
  }
}

test("a tab that is hidden and frozen keeps its contracts, also after a return", LIMIT, async (t) => {
  const { page, observer } = await openElected(t);
  await leave(page);
  await observer.says("exposer_lost");
  await comeBack(page);
  await observer.says('"stale":null');

  // Playwright keeps each page visible, so these events are not the browser's.
  await page.evaluate(async () => {
    window.exchange.addEventListener("status", () => (window.hasChanged = true));
    Object.defineProperties(document, { hidden: { value: true }, visibilityState: { value: "hidden" } });
    for (const type of ["visibilitychange", "freeze"]) document.dispatchEvent(new Event(type, { bubbles: true }));
    await new Promise((resolve) => setTimeout(resolve));
    window.sink.publish("hidden");
  });
  await observer.says('"hidden"');
  assert.equal(await page.evaluate(() => window.hasChanged), undefined);
});

test("a loop that ends withdraws its contract", LIMIT, async (t) => {
  const [page, router] = [await open(t), await startRouter(t)];
  const value = await page.evaluate(async (url) => {
    const exchange = await (await import("mainspring")).connect(url);
    const sinks = exchange.expose({ name: 1 });
    const elected = sinks.next().then(({ value: sink }) => (sink.publish("one"), sink.ended));
    let state;
    for await (state of exchange.observe({ name: 1 })) break;
    await elected;
    return state.data;
  }, router.url);
  assert.equal(value, "one");
});

test("a page finds a router that has stopped, and its states are stale meanwhile", LIMIT, async (t) => {
  const [page, router] = [await open(t), await startRouter(t, ["--client-timeout", "2s"])];
  start(t, ["expose", "1", "-u", router.url], "7\n");
  await page.evaluate(async (url) => {
    window.exchange = await (await import("mainspring")).connect(url);
    window.exchange.addEventListener("status", () => (window.codes ??= []).push(window.exchange.error?.code));
    void (async () => {
      for await (const state of window.exchange.observe({ name: 1 })) window.stale = state.stale;
    })();
  }, router.url);
  await page.waitForFunction(() => window.stale === null);

  router.signal("SIGSTOP");
  await page.waitForFunction(() => window.stale === "home_lost" && window.codes.includes(4005));
  router.signal("SIGCONT");
  await page.waitForFunction(() => window.stale === null && window.exchange.isConnected);
});

test("refusals and wrong arguments are errors with their causes", LIMIT, async (t) => {
  const [page, router] = [await open(t), await startRouter(t, ["--tokens", "tokens.json"])];
  const errors = await page.evaluate(async ([url, token]) => {
    const { connect } = await import("mainspring");
    const guest = await connect(url, { token });
    const attempts = [
      () => connect(url),
      () => connect(url, { token: "wrong" }),
      () => connect(`${url}/?token=${token}`),
      () => guest.observe({ name: "without a tag" }).next(),
      () => guest.exposeTag("room").next(),
      () => guest.observe("temperature"),
      () => guest.observe({ name: "temperature", tag: "room" }),
      () => guest.observe({ name: 2 ** 53 }),
      () => guest.expose({ name: 1 }, { capacity: -1 }),
    ];
    return Promise.all(attempts.map((attempt) => Promise.resolve().then(attempt).catch(String)));
  }, [router.url, GUEST]);

  const expected = [
    /^ConnectionError: .*needs a token$/,
    /^ConnectionError: .*does not know the token$/,
    /^TypeError: the URL/,
    /^DeniedError: the rights/,
    /^DeniedError: the rights/,
    /^TypeError: an object is named like/,
    /^TypeError: an object is named like/,
    /^Error: the descriptor has a number/,
    /^RangeError: capacity/,
  ];
  expected.forEach((pattern, index) => assert.match(errors[index], pattern));
});

test("a page of a foreign origin connects only if that is allowed", LIMIT, async (t) => {
  const page = await open(t, siteAt("foreign.test"));
  const attempt = (url, timeout) => page.evaluate(
    async ([to, limit]) => (await import("mainspring")).connect(to, { timeout: limit }).then(() => "admitted", String),
    [url, timeout],
  );
  const closed = await startRouter(t, ["-v"]);
  assert.match(await attempt(closed.url, 3000), /does not allow the origin/);
  await closed.says(`the origin "${siteAt("foreign.test")}" is not allowed`);

  const allowing = await startRouter(t, ["--allow-origin", siteAt("foreign.test")]);
  assert.equal(await attempt(allowing.url, 60_000), "admitted");
});

test("a token goes to another host in the clear only if the program or the user says so", LIMIT, async (t) => {
  const router = await startRouter(t, ["--tokens", "tokens.json", "--allow-host", "foreign.test"]);
  const url = router.url.replace("127.0.0.1", "foreign.test");
  const program = await open(t);
  const attempt = (plainToken) => program.evaluate(async ([upstream, options]) => {
    const { connect } = await import("mainspring");
    return connect(upstream, options).then(() => "admitted", String);
  }, [url, { token: ADMIN, plainToken }]);
  assert.match(await attempt(false), /^TypeError: .*plainToken/);
  assert.equal(await attempt(true), "admitted");

  const page = await open(t, url.replace("ws", "http"));
  const sent = new Set();
  page.on("request", (request) => sent.add(request.headers().authorization));
  await page.getByText("the listener needs a token").waitFor();
  for (const [token, answer] of [[GUEST, "dismiss"], [ADMIN, "accept"]]) {
    page.once("dialog", (dialog) => dialog[answer]());
    await page.fill("#token", token);
    await page.press("#token", "Enter");
  }
  await page.locator("#clients").waitFor();
  assert.deepEqual([sent.has(`Bearer ${GUEST}`), sent.has(`Bearer ${ADMIN}`)], [false, true]);
});

test("the router's page obeys the token, filters, and shows names and values as text", LIMIT, async (t) => {
  const router = await startRouter(t, ["--tokens", "tokens.json"]);
  await writeFile("admin.token", ADMIN);
  const markup = "<img src=x onerror=alert(1)>";
  const client = ["-u", router.url, "--token-file", "admin.token"];
  for (const [object, value] of [[TEMPERATURE, "21.5"], [[JSON.stringify(markup)], markup]]) {
    start(t, ["expose", ...object, ...client, "--name", `<b>${value}</b>`], `${value}\n`);
    await start(t, ["observe", ...object, ...client]).says(value);
  }

  const page = await open(t, router.url.replace("ws", "http"));
  const urls = [];
  page.on("request", (request) => urls.push(request.url()));
  const rows = (count) => page.waitForFunction((it) => document.querySelector("#objects tbody").rows.length === it, count);
  const enter = async (token) => {
    await page.fill("#token", token);
    await page.press("#token", "Enter");
  };
  await page.getByText("the listener needs a token").waitFor();

  await enter(GUEST);
  await rows(1);
  assert.match(await page.innerText("#objects tbody"), /^"temperature"\s+"room"\s+21\.5\s+[\d.]+ s\s+<b>21\.5<\/b>/);
  assert.equal(await page.isVisible("#clients"), false);

  await enter(ADMIN);
  await rows(2);
  assert.equal(await page.locator("#clients tbody tr").count(), 4);
  assert.equal(await page.getByText(markup, { exact: true }).count(), 1);
  assert.equal(await page.locator("main img, main b").count(), 0);

  await page.fill("#filter", "ROOM");
  await rows(1);
  await router.kill();
  await page.getByText("the router does not answer").waitFor();
  assert.ok(urls.length > 0 && urls.every((url) => !url.includes("0123456789")));
});

test("the router's page fits 500 px, lists tags, and shows no raw bytes and no reversed text", LIMIT, async (t) => {
  const router = await startRouter(t);
  const client = ["-t", '"room"', "-u", router.url, "--name", "a\u202Eb"];
  start(t, ["observe", ...client]);
  start(t, ["expose", '"c\u2067d"', ...client], `e\u200F${"f".repeat(400)}\n`);
  start(t, ["expose", '"image"', "--raw", "--whole", ...client], Buffer.alloc(2000, 0xff));

  const page = await open(t, router.url.replace("ws", "http"));
  await page.setViewportSize({ width: 500, height: 800 });
  await page.getByText("2,000 bytes, binary (").waitFor();
  await page.getByText(String.raw`e\u200ffff`).waitFor();
  assert.match(await page.innerText("#tags tbody"), /^"room"\s+2\s+a\\u202eb/);
  assert.doesNotMatch(await page.innerText("main"), /[\p{Bidi_Control}\uFFFD]/u);
  const boxes = await page.locator("td:visible").evaluateAll((all) => all.map((it) => it.getBoundingClientRect()));
  assert.ok(boxes.length > 0 && boxes.every(({ width, right }) => width > 300 && right <= 500));
});

test("the page of a router says that its root is not reached", LIMIT, async (t) => {
  const root = await freeUrl();
  const page = await open(t, (await startRouter(t, ["--upstream", root])).url.replace("ws", "http"));
  await page.getByText("this router does not reach its root").waitFor();
  await startRouter(t, [], root);
  await page.getByText("live: the objects that pass this router").waitFor();
});
