// One WebSocket after the other, for a client of the wasm module.

import { connections } from "./departure.js";
import { type Client, close_text, is_refusal } from "./engine.js";

const HANDSHAKE_MS = 10_000;
/** Each side sends so many pings in the idle timeout. */
const BEATS = 4;
/** While the socket has more, newer states replace older ones. */
const BUFFERED_MAX = 128 * 1024;
const DRAIN_MS = 4;
/** Chromium takes so many bytes from an idle socket at once. */
const BURST_MAX = 100_000;

const GOING_AWAY = 1001;
const MALFORMED = 1002;
const SILENT = 4005;

/** Why a connection has failed or ended. */
export class ConnectionError extends Error {
  override name = "ConnectionError";
  /** The code of the close frame; 1006 if there was none. */
  readonly code: number;
  /** Whether each further attempt will fail the same way, until a setting changes. */
  readonly isRefusal: boolean;

  constructor(url: string, code: number) {
    // A browser does not tell a page why a handshake has failed.
    const unknown = "no router answers, or it does not allow the origin of this page";
    super(`${url}: ${close_text(code) ?? unknown}`);
    this.code = code;
    this.isRefusal = is_refusal(code);
  }
}

/** Runs one connection. It begins at once, and ends by itself or by `close`. @internal */
export class Connection {
  /** Resolves to the code of the close. */
  readonly ended: Promise<number>;
  readonly #client: Client;
  readonly #socket: WebSocket;
  #finish: ((code: number) => void) | undefined;
  #timer: number;
  /** Ends the wait for a full socket. */
  #resume = (): void => undefined;
  /** The beats since a message has arrived. Null before the first message. */
  #silent: number | null = null;
  /** The bytes that were sent since `hurry`. Null before that. */
  #hurried: number | null = null;

  constructor(client: Client, url: string, onAdmitted: () => void) {
    this.#client = client;
    this.#socket = new WebSocket(url);
    this.#socket.binaryType = "arraybuffer";
    this.ended = new Promise((resolve) => (this.#finish = resolve));
    this.#timer = setInterval(() => this.close(SILENT), HANDSHAKE_MS);

    this.#socket.addEventListener("open", () => this.#send(client.hello()));
    this.#socket.addEventListener("close", (event) => this.close(event.code));
    this.#socket.addEventListener("message", (event) => this.#guard(() => this.#receive(event.data, onAdmitted)));
    connections.add(this);
    this.#socket.addEventListener("close", () => connections.delete(this));
  }

  /** Whether the browser has yet to take data from the socket. */
  get hasBacklog(): boolean {
    // A socket still counts what the browser has taken in this task.
    const burst = this.#hurried ?? 0;
    return this.#socket.bufferedAmount > (burst <= BURST_MAX ? burst : 0);
  }

  /** Sends each state at once from now on: the page will not run long enough to wait for the socket or the listener. */
  hurry(): void {
    this.#hurried ??= 0;
    this.#client.hurry();
    this.#resume();
  }

  /** Does not wait for the other side, which may be dead. */
  close(code = GOING_AWAY): void {
    if (!this.#finish) return;
    clearInterval(this.#timer);
    // A page may send no code below 3000 but this one.
    this.#socket.close(code >= 3000 ? code : 1000, close_text(code));
    this.#finish(code);
    this.#finish = undefined;
  }

  #receive(data: unknown, onAdmitted: () => void): void {
    if (!(data instanceof ArrayBuffer)) return this.close(MALFORMED);
    const isFirst = this.#silent === null;
    this.#silent = 0;
    this.#resume();
    if (!isFirst) return this.#client.handle(new Uint8Array(data));

    const idleMs = this.#client.connect(new Uint8Array(data));
    clearInterval(this.#timer);
    this.#timer = setInterval(() => this.#beat(), idleMs / BEATS);
    void this.#transmit();
    onAdmitted();
  }

  #beat(): void {
    this.#silent = (this.#silent ?? 0) + 1;
    if (this.#silent > BEATS) return this.close(SILENT);
    this.#send(new Uint8Array());
  }

  async #transmit(): Promise<void> {
    while (this.#finish) {
      if (this.#socket.bufferedAmount > BUFFERED_MAX && this.#hurried === null) {
        await this.#drain();
        continue;
      }
      const message = this.#guard(() => this.#client.transmit());
      if (message) this.#send(message);
      else if (this.#finish !== undefined) await this.#client.due();
    }
  }

  /**
   * Waits until the socket may have drained. A socket has no event for that, and the timers of a hidden tab can be a
   * minute late. So the listener is asked for an answer. The timer only saves a visible tab that round trip.
   */
  async #drain(): Promise<void> {
    for (let message; (message = this.#client.probe()); ) this.#send(message);
    const timer = setTimeout(() => this.#resume(), DRAIN_MS);
    await new Promise<void>((resolve) => (this.#resume = resolve));
    clearTimeout(timer);
  }

  #send(message: Uint8Array): void {
    if (this.#socket.readyState !== WebSocket.OPEN) return;
    this.#socket.send(message as Uint8Array<ArrayBuffer>);
    if (this.#hurried !== null) this.#hurried += message.length;
  }

  /** The module throws the code with which the connection has to close. */
  #guard<T>(work: () => T): T | undefined {
    try {
      return this.#finish && work();
    } catch (thrown) {
      if (typeof thrown !== "number") throw thrown;
      this.close(thrown);
      return undefined;
    }
  }
}
