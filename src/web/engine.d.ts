// The types of the Rust half, for a type check without a build. .ci/web compares them with the built ones.

export class Client {
    free(): void;
    [Symbol.dispose](): void;
    connect(welcome: Uint8Array | number[]): number;
    disconnect(): number;
    due(): Promise<void>;
    end(): boolean;
    expose_object(name: string, tags: string[], capacity: number): Contract;
    expose_tag(tag: string, capacity: number, limit: number): Contract;
    handle(message: Uint8Array | number[]): void;
    has_left(): boolean;
    hello(): Uint8Array;
    hurry(): void;
    leave(): void;
    constructor(name: string, token: string | null | undefined, instance: bigint, seed: bigint);
    observe_object(name: string, tags: string[]): Contract;
    observe_tag(tag: string): Contract;
    probe(): Uint8Array | undefined;
    settled(): Promise<void>;
    transmit(): Uint8Array | undefined;
}

export class Contract {
    private constructor();
    free(): void;
    [Symbol.dispose](): void;
    close(): void;
    denial(): string | undefined;
    losses(): Float64Array | undefined;
    next(): Promise<Stream | Sink | undefined>;
    set_capacity(capacity: number): void;
}

export class Sink {
    private constructor();
    free(): void;
    [Symbol.dispose](): void;
    close(): void;
    descriptor(): string | undefined;
    ended(): Promise<void>;
    publish(data: Uint8Array | number[], format: string[]): boolean;
}

export class Stream {
    private constructor();
    free(): void;
    [Symbol.dispose](): void;
    close(): void;
    descriptor(): string | undefined;
    next(): Promise<[Uint8Array, string] | undefined>;
}

export function close_text(code: number): string | undefined;

export function is_refusal(code: number): boolean;

export type InitInput = RequestInfo | URL | Response | BufferSource | WebAssembly.Module;

export interface InitOutput {
}

export type SyncInitInput = BufferSource | WebAssembly.Module;

export function initSync(module: { module: SyncInitInput } | SyncInitInput): InitOutput;

export default function __wbg_init (module_or_path?: { module_or_path: InitInput | Promise<InitInput> } | InitInput | Promise<InitInput>): Promise<InitOutput>;
