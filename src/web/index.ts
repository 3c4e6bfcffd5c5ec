// Shared objects of mainspring, in a web page.

import { Connection, ConnectionError } from "./connection.js";
import { count, type Descriptor, jsonText, keep, Sinks, States, TagStates } from "./contracts.js";
import { presence } from "./departure.js";
import init, { Client } from "./engine.js";

export { ConnectionError } from "./connection.js";
export { DeniedError } from "./contracts.js";
export type { Descriptor, ObjectName, Sink, Sinks, StaleReason, State, States, TagStates } from "./contracts.js";

export interface ConnectOptions {
  /** The token, if the router needs one. It travels in the first message, and in no URL. */
  readonly token?: string;
  /** Allows `ws://` to send the token to another machine. The network can read it then. */
  readonly plainToken?: boolean;
  /** What the router calls this client, in up to 255 bytes. By default that is its address. */
  readonly name?: string;
  /** How many milliseconds the first connection may take: 10,000 by default. With `Infinity` there is no limit. */
  readonly timeout?: number;
  /**
   * The address of the package's `engine_bg.wasm`, or its bytes. By default the file lies beside the script. A page
   * loads it once, and ignores this option from then on.
   */
  readonly wasm?: string | URL | BufferSource;
}

/** A timer with a longer time would fire at once. */
const TIMER_MAX_MS = 2 ** 31 - 1;

let loaded: Promise<unknown> | undefined;

/**
 * Connects to a router, or to any other listener. After that, the exchange connects again after each break.
 *
 * When the user leaves the page, the connection closes behind the states that its `pagehide` handlers publish. The
 * exchange connects again when the user comes back.
 *
 * Rejects with a {@link ConnectionError} if the router refuses the client, or is not reached in time.
 */
export async function connect(url: string, options: ConnectOptions = {}): Promise<Exchange> {
  if (!/^wss?:\/\/[^@?#]+$/i.test(url)) {
    throw new TypeError("the URL must have the form ws://host:port or wss://host:port, without a user or a query");
  }
  if (options.token && !options.plainToken && !isPrivate(new URL(url))) {
    throw new TypeError('the network could read the token: use wss://, or "plainToken: true" in a trusted network');
  }
  if (new TextEncoder().encode(options.name).length > 255) throw new RangeError("the name has more than 255 bytes");
  if (typeof WebSocket === "undefined") throw new Error("this package needs a browser");
  const { wasm } = options;
  await (loaded ??= init(wasm === undefined ? undefined : { module_or_path: wasm }).catch((cause: unknown) => {
    loaded = undefined;
    throw new Error(`cannot load engine_bg.wasm (the option "wasm" gives its address): ${String(cause)}`, { cause });
  }));
  await presence();
  return Exchange.open(String(url), options);
}

/** Hands out contracts. It has the event `status`, after each change of `isConnected` or `error`. */
class Exchange extends EventTarget {
  readonly #client: Client;
  readonly #url: string;
  #connection: Connection | undefined;
  #isConnected = false;
  #error: ConnectionError | null = null;
  /** Ends the pause between two attempts. */
  #endPause = (): void => undefined;
  #running: Promise<void> = Promise.resolve();

  private constructor(url: string, { name = "", token }: ConnectOptions) {
    super();
    const [instance = 0n, seed = 0n] = crypto.getRandomValues(new BigUint64Array(2));
    this.#client = new Client(String(name), token?.trim(), instance, seed);
    this.#url = url;
  }

  /** @internal */
  static open(url: string, options: ConnectOptions): Promise<Exchange> {
    const exchange = new Exchange(url, options);
    return new Promise((resolve, reject) => {
      let isOpen = false;
      const fail = (error: unknown): void => {
        clearTimeout(timer);
        exchange.#end();
        reject(error);
      };
      const limit = Math.min(options.timeout ?? 10_000, TIMER_MAX_MS);
      const timer = setTimeout(() => fail(exchange.#error ?? new ConnectionError(url, 1006)), limit);
      const onAdmitted = (): void => {
        isOpen = true;
        clearTimeout(timer);
        resolve(exchange);
      };
      exchange.#running = exchange.#run(onAdmitted, (error) => isOpen || fail(error)).catch(fail);
    });
  }

  /** Without a connection, all states are stale. */
  get isConnected(): boolean {
    return this.#isConnected;
  }

  /** Why there is no connection. */
  get error(): ConnectionError | null {
    return this.#error;
  }

  /** Observes one object, and keeps it alive. */
  observe<T = unknown>(object: Descriptor): States<T> {
    const contract = this.#client.observe_object(...texts(object));
    return new States({ name: object.name, tags: object.tags ?? [] }, { contract: keep(contract) });
  }

  /** Observes all objects with a tag. */
  observeTag<T = unknown>(tag: unknown): TagStates<T> {
    return new TagStates(keep(this.#client.observe_tag(jsonText(tag))));
  }

  /** Offers to expose one object. `capacity` is the weight in elections. */
  expose<T = unknown>(object: Descriptor, { capacity = 1 } = {}): Sinks<T> {
    return new Sinks(keep(this.#client.expose_object(...texts(object), count("capacity", capacity))));
  }

  /** Offers to expose all objects with a tag. `limit` is the most sinks that are open at once. */
  exposeTag<T = unknown>(tag: unknown, { capacity = 1, limit = Infinity } = {}): Sinks<T> {
    return new Sinks(keep(this.#client.expose_tag(jsonText(tag), count("capacity", capacity), count("limit", limit))));
  }

  /** Resolves when the root has answered the contracts that there are now. */
  settled(): Promise<void> {
    return this.#client.settled();
  }

  /**
   * Ends the sinks, sends their last states, and ends all contracts.
   *
   * Resolves to true if the root has accepted each of these states within so many milliseconds.
   */
  async close(timeout = 1000): Promise<boolean> {
    this.#client.leave();
    if (this.#client.has_left()) this.#end();
    const timer = setTimeout(() => this.#end(), Math.min(timeout, TIMER_MAX_MS));
    await this.#running;
    clearTimeout(timer);
    return this.#end();
  }

  #end(): boolean {
    const hasDelivered = this.#client.end();
    this.#connection?.close();
    this.#endPause();
    return hasDelivered;
  }

  async #run(onAdmitted: () => void, onRefused: (error: ConnectionError) => unknown): Promise<void> {
    while (!this.#client.has_left()) {
      this.#connection = new Connection(this.#client, this.#url, () => {
        this.#setStatus(null);
        onAdmitted();
      });
      const error = new ConnectionError(this.#url, await this.#connection.ended);
      const pause = this.#client.disconnect();
      this.#setStatus(error);
      if (error.isRefusal) onRefused(error);
      if (this.#client.has_left()) return;

      await new Promise<void>((resolve) => {
        this.#endPause = resolve;
        setTimeout(() => void presence().then(resolve), pause);
      });
    }
  }

  #setStatus(error: ConnectionError | null): void {
    const isNews = error?.code !== this.#error?.code;
    this.#error = error;
    this.#isConnected = error === null;
    if (isNews) this.dispatchEvent(new Event("status"));
  }
}

export type { Exchange };

/** Whether no network can read a connection. A page cannot see the address of a name, so only these names count. */
function isPrivate({ protocol, hostname }: URL): boolean {
  return protocol === "wss:" || /^(127(\.\d+){3}|\[::1\]|(.+\.)?localhost\.?)$/.test(hostname);
}

function texts({ name, tags = [], ...others }: Descriptor): [string, string[]] {
  if (name === undefined || !Array.isArray(tags) || Object.keys(others).length > 0) {
    throw new TypeError('an object is named like { name: "temperature", tags: ["room"] }');
  }
  return [jsonText(name), tags.map(jsonText)];
}
