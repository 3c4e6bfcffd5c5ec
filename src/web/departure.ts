// Closes the connections of a page that the user has left.
//
// A browser can freeze such a page in its back/forward cache. It then keeps the sockets open and answers their pings,
// so the router would keep the page's contracts.
//
//   pagehide    the connections send each state at once, also those that later handlers publish
//   next task   they close; `freeze` or `pageshow` does that if it comes first
//   pageshow    the exchanges connect again
//
// A hidden tab has no `pagehide`, so its connections stay, even if the browser freezes it.

/** What a departure needs of a connection. @internal */
export interface Departing {
  readonly hasBacklog: boolean;
  hurry(): void;
  close(): void;
}

/** The connections whose sockets have yet to close. @internal */
export const connections = new Set<Departing>();

/** Is pending from `pagehide` to `pageshow`. */
let absence: Promise<void> | undefined;

/** Resolves when the user is on the page, or has come back to it. @internal */
export function presence(): Promise<void> {
  return absence ?? Promise.resolve();
}

async function depart(): Promise<void> {
  for (const connection of connections) connection.hurry();
  // No listener can be sure to be the last one of its event.
  const timer = setTimeout(closeAll);
  document.addEventListener("freeze", freeze);

  await new Promise((resolve) => addEventListener("pageshow", resolve, { once: true }));
  clearTimeout(timer);
  document.removeEventListener("freeze", freeze);
  closeAll();
  absence = undefined;
}

function closeAll(): void {
  for (const connection of connections) connection.close();
}

function freeze(): void {
  closeAll();
  // A frozen page sends no backlog, and the close frame waits behind it. A socket has no call that aborts it.
  if ([...connections].some((connection) => connection.hasBacklog)) leaveCache();
}

/** Makes the browser discard this page with its sockets, as it does with any cached page that gets a broadcast. */
function leaveCache(): void {
  const name = `mainspring ${Math.random()}`;
  const [sender, receiver] = [new BroadcastChannel(name), new BroadcastChannel(name)];
  receiver.addEventListener("message", () => receiver.close());
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a channel takes no origin
  sender.postMessage(null);
  sender.close();
}

// A server that imports the package has no events.
globalThis.addEventListener?.("pagehide", () => (absence ??= depart()));
