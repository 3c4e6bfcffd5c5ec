// The entry for a bundler's development server, with the wasm module inside the script.
//
// Such a server may copy the script to another folder, and leave the wasm file behind. Vite 7 does.

import { BASE64 } from "./embedded.js";
import { connect as connectWith, type ConnectOptions, type Exchange } from "./index.js";

export * from "./index.js";

let embedded: BufferSource | undefined;

export async function connect(url: string, options: ConnectOptions = {}): Promise<Exchange> {
  const wasm = options.wasm ?? (embedded ??= Uint8Array.from(atob(BASE64), (byte) => byte.charCodeAt(0)));
  return connectWith(url, { ...options, wasm });
}
