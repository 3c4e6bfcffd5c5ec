// The types of the packed package, as a user's compiler sees them. This file is compiled, and never run.

import { connect, ConnectionError, type Exchange, type StaleReason } from "mainspring";

export async function use(): Promise<[number, StaleReason | null] | ConnectionError | null> {
  const exchange: Exchange = await connect("ws://127.0.0.1:3001", { name: "types", wasm: "/engine_bg.wasm" });
  for await (const sink of exchange.exposeTag<number>("square", { limit: 10 })) {
    sink.publish(sink.descriptor.name ** 2);
    // @ts-expect-error: this sink takes numbers
    sink.publish("four");
  }
  // @ts-expect-error: an object has a name
  exchange.observe({ tags: ["room"] });
  for await (const states of exchange.observeTag<number>("room")) {
    for await (const state of states) return [state.data, state.stale];
  }
  return exchange.error instanceof ConnectionError ? exchange.error : null;
}
