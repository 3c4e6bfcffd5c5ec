// What the contracts of an exchange yield. Each contract is an async iterator, and a loop that ends withdraws it.

import type * as engine from "./engine.js";

/** Names an object by JSON values. The tags are part of the name; their order does not matter. */
export interface Descriptor {
  readonly name: unknown;
  readonly tags?: readonly unknown[];
}

/** The name of an object that a contract has yielded. Its values have the type that `JSON.parse` gives. */
export interface ObjectName {
  readonly name: any;
  readonly tags: readonly any[];
}

/** Why a state is stale: its exposer has stopped, the root cannot be reached, or a cluster has no quorum. */
export type StaleReason = "exposer_lost" | "home_lost" | "no_quorum";

/** The upstream does not take a contract. The iteration of that contract throws this. */
export class DeniedError extends Error {
  override name = "DeniedError";
}

/** One value of an object. */
export class State<T = unknown> {
  /** The data as it has travelled. */
  readonly bytes: Uint8Array;
  /** The encodings of the data, the last applied last. */
  readonly format: readonly string[];
  /** A stream never yields a lower version after a higher one. */
  readonly version: { readonly term: bigint; readonly home: bigint; readonly number: bigint };
  /** Null while the exposer of the state is elected and can be reached. */
  readonly stale: StaleReason | null;
  /** Whether only the freshness or the version differs from the state before. */
  readonly isRepeat: boolean;

  /** @internal */
  constructor([bytes, text]: [Uint8Array, string]) {
    const { format, version, stale, isRepeat } = JSON.parse(text);
    this.bytes = bytes;
    this.format = format;
    this.version = { term: BigInt(version[0]), home: BigInt(version[1]), number: BigInt(version[2]) };
    this.stale = stale;
    this.isRepeat = isRepeat;
  }

  /** The value for the format `JSON`, a string for `text`, and otherwise the bytes. Throws for JSON that is none. */
  get data(): T {
    const last = this.format.at(-1);
    if (last !== "JSON" && last !== "text") return this.bytes as T;
    const text = new TextDecoder().decode(this.bytes);
    return last === "JSON" ? JSON.parse(text) : (text as T);
  }
}

/** An async iterator that can be closed while it waits. */
export abstract class Source<T> implements AsyncIterableIterator<T> {
  #last: Promise<unknown> = Promise.resolve();

  /** Resolves to `undefined` at the end. @internal */
  protected abstract take(): Promise<T | undefined>;

  /** Ends the iteration, and withdraws the contract. */
  abstract close(): void;

  next(): Promise<IteratorResult<T, undefined>> {
    // The module serves one call at a time.
    const taken = this.#last.then(() => this.take());
    this.#last = taken.catch(() => undefined);
    return taken.then((value) => (value === undefined ? { done: true, value: undefined } : { done: false, value }));
  }

  return(): Promise<IteratorResult<T, undefined>> {
    this.close();
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

/** The contracts that are open. The garbage collector must not withdraw one. */
const open = new Set<engine.Contract>();

/** @internal */
export function keep(contract: engine.Contract): engine.Contract {
  open.add(contract);
  return contract;
}

function withdraw(contract: engine.Contract): void {
  contract.close();
  open.delete(contract);
}

/** Returns `undefined` for a contract that has ended, and throws for one that is denied. */
function end(contract: engine.Contract): undefined {
  const denial = contract.denial();
  withdraw(contract);
  if (denial !== undefined) throw new DeniedError(denial);
  return undefined;
}

/** Yields the newest state of an object, whenever the state or its freshness has changed. */
export class States<T = unknown> extends Source<State<T>> {
  /** The object, with all its tags. */
  readonly descriptor: ObjectName;
  readonly #stream: Promise<engine.Stream | undefined>;
  /** Only if the contract is for this one object. */
  readonly #contract: engine.Contract | undefined;

  /** @internal */
  constructor(descriptor: ObjectName, from: { stream: engine.Stream } | { contract: engine.Contract }) {
    super();
    this.descriptor = descriptor;
    this.#contract = "contract" in from ? from.contract : undefined;
    this.#stream = Promise.resolve("stream" in from ? from.stream : (from.contract.next() as Promise<engine.Stream>));
  }

  /** @internal */
  protected async take(): Promise<State<T> | undefined> {
    const next = await (await this.#stream)?.next();
    if (next) return new State(next);
    try {
      return this.#contract && end(this.#contract);
    } finally {
      this.close();
    }
  }

  close(): void {
    if (this.#contract) withdraw(this.#contract);
    void this.#stream.then((stream) => stream?.close());
  }
}

/** Yields the states of each object with a tag. An object whose iteration is left early is yielded again. */
export class TagStates<T = unknown> extends Source<States<T>> {
  readonly #contract: engine.Contract;

  /** @internal */
  constructor(contract: engine.Contract) {
    super();
    this.#contract = contract;
  }

  /** How many objects have ended and were dropped, because the iteration was far behind. */
  get missed(): number {
    return this.#contract.losses()?.[0] ?? 0;
  }

  /** How often the path to the root was broken. Objects that came and went meanwhile are unknown. */
  get gaps(): number {
    return this.#contract.losses()?.[1] ?? 0;
  }

  /** @internal */
  protected async take(): Promise<States<T> | undefined> {
    const stream = (await this.#contract.next()) as engine.Stream | undefined;
    return stream ? new States(JSON.parse(stream.descriptor() ?? ""), { stream }) : end(this.#contract);
  }

  close(): void {
    withdraw(this.#contract);
  }
}

/** Takes the states of an object from its elected exposer. */
export class Sink<T = unknown> {
  /** The object, with all its tags. */
  readonly descriptor: ObjectName;
  /** Resolves when the exposer is to stop. */
  readonly ended: Promise<void>;
  /** Is aborted when the exposer is to stop. */
  readonly signal: AbortSignal;
  readonly #sink: engine.Sink;

  /** @internal */
  constructor(sink: engine.Sink) {
    const stop = new AbortController();
    this.descriptor = JSON.parse(sink.descriptor() ?? "");
    this.signal = stop.signal;
    this.#sink = sink;
    this.ended = sink.ended().then(() => {
      sink.close();
      stop.abort();
    });
  }

  /** Makes a value the newest state, as JSON. Returns false if the sink has ended. Throws if the state is too large. */
  publish(value: T): boolean {
    return this.publishBytes(new TextEncoder().encode(jsonText(value)), ["JSON"]);
  }

  /** Makes bytes the newest state. Returns false if the sink has ended. Throws if the state is too large. */
  publishBytes(bytes: Uint8Array, format: readonly string[] = []): boolean {
    if (!(bytes instanceof Uint8Array)) throw new TypeError("the bytes of a state are a Uint8Array");
    if (!Array.isArray(format)) throw new TypeError('a format is a list such as ["JSON"]');
    return this.#sink.publish(bytes, Array.from(format, String));
  }

  /** Resigns: the last state becomes stale, and another exposer is elected. */
  close(): void {
    this.#sink.close();
  }
}

/** Yields a sink each time that the contract is elected for an object. */
export class Sinks<T = unknown> extends Source<Sink<T>> {
  readonly #contract: engine.Contract;

  /** @internal */
  constructor(contract: engine.Contract) {
    super();
    this.#contract = contract;
  }

  /** Changes the weight in elections. With 0, the contract hands its objects over as soon as others can take them. */
  setCapacity(capacity: number): void {
    this.#contract.set_capacity(count("capacity", capacity));
  }

  /** @internal */
  protected async take(): Promise<Sink<T> | undefined> {
    const sink = (await this.#contract.next()) as engine.Sink | undefined;
    return sink ? new Sink(sink) : end(this.#contract);
  }

  close(): void {
    withdraw(this.#contract);
  }
}

/** @internal */
export function jsonText(value: unknown): string {
  const text: string | undefined = JSON.stringify(value);
  if (text === undefined) throw new TypeError(`${typeof value} is no JSON value`);
  return text;
}

/** @internal */
export function count(name: string, value: number): number {
  if (value === Infinity) return 0xffff_ffff;
  if (value >>> 0 !== value) throw new RangeError(`${name} is a whole number from 0 to 4294967295`);
  return value;
}
