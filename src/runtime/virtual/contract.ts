/**
 * The interface of the virtual world: processes with clocks, disks and a network, simulated in one
 * thread from one seed.
 * The real node runs in it unchanged, and the same seed gives the same events. Everything is
 * synchronous: virtual time advances only inside `run`, `runUntil` and `step`.
 */
import type { Platform } from '../../platform/contract.ts';
import type { FileFolder } from '../../platform/files.ts';
import type { Dialer, Link, LinkEvents } from '../../platform/links.ts';
import type { FaultPlan } from '../../storage/faulty-folder.ts';
import type { MemoryFolder, Survival, Unsynced } from '../../storage/memory-folder.ts';
import type { Random } from './random.ts';

export type Range = readonly [min: number, max: number];

export interface PathOptions {
  /** One way, milliseconds. Default 0.1 to 0.5. */
  readonly latencyMs: Range;
  /** Default unlimited. */
  readonly bytesPerMs: number;
  /**
   * Size of the kernel buffers. Bytes beyond it count as buffered in the sender. Default 256 KiB.
   */
  readonly socketBytes: number;
  /**
   * If true, whole messages can be lost, duplicated or reordered, as the transport contract allows,
   * and a cut loses them. If false (the default), the path behaves like TCP: everything arrives in
   * order, even after a cut, unless the connection breaks.
   */
  readonly lossy: boolean;
  /** Probabilities, for lossy paths. Default 0. */
  readonly loss: number;
  readonly duplicate: number;
  readonly reorder: number;
  /**
   * Number of initial messages (the handshake) in each direction that a lossy path delivers
   * reliably. Default 3.
   */
  readonly spared: number;
}

/** The network. All names are process names. */
export interface VirtualNetwork {
  /** Changes one direction. */
  setPath(from: string, to: string, options: Partial<PathOptions>): void;
  /** Changes all paths, including those of processes created later. */
  setAllPaths(options: Partial<PathOptions>): void;
  /** Nothing arrives from `from` at `to` until `heal`. */
  cut(from: string, to: string): void;
  heal(from: string, to: string): void;
  /** Cuts all paths between different groups. An unlisted process forms its own group. */
  partition(...groups: readonly (readonly string[])[]): void;
  isolate(name: string): void;
  /** Heals every cut and opens every clogged path. */
  healAll(): void;
  /** Holds messages back until `unclog`. Even a lossy path does not lose them. */
  clog(from: string, to: string): void;
  unclog(from: string, to: string): void;
  /**
   * Breaks all connections between two processes and notifies both. Messages in flight are lost.
   */
  reset(one: string, other: string): void;
}

/** The disk of a process. It outlives the process. */
export interface VirtualDisk {
  /** Sync latency. Default 0. */
  syncMs: Range;
  /** Injects faults into file operations: errors, short writes, hanging syncs or a crash. */
  plan: FaultPlan | null;
  /** Stalls syncs for `ms`. A blocking sync stalls the whole process. */
  hang(ms: number): void;
  folder(name: string): MemoryFolder;
}

export interface VirtualClock {
  /** Sets the drift relative to true time, in parts per million. */
  setDrift(ppm: number): void;
  jumpWall(ms: number): void;
}

/** The facilities of one incarnation of a process. They stop working when it dies. */
export interface VirtualRuntime {
  readonly platform: Platform;
  readonly dialer: Dialer;
  /** Opens a directory on the process's disk. */
  folder(name: string): FileFolder;
  /** Accepts links at `url`. Returns a function that stops listening. */
  listen(url: string, accept: (link: Link, remote: string) => LinkEvents): () => void;
  /** Simulates computation: the rest of the current callback happens `ms` later. */
  work(ms: number): void;
  exit(): void;
}

export interface VirtualProcess extends VirtualRuntime {
  readonly name: string;
  readonly disk: VirtualDisk;
  readonly clock: VirtualClock;
  readonly alive: boolean;
  readonly paused: boolean;
  readonly starts: number;
  /** Called after each message that this incarnation sends. It may kill the process. */
  onSend: (() => void) | null;
  /** `kill -9`: all writes survive, and peers see their connections close. */
  kill(): void;
  /**
   * Power loss, also possible when the process is already dead. `survives` decides the fate of
   * unsynced writes; by default each is randomly kept, lost or torn by sector. Peers notice nothing
   * until the machine is back, unless `silent` is false.
   */
  crash(options?: {
    readonly survives?: ((operation: Unsynced) => Survival) | undefined;
    readonly silent?: boolean | undefined;
  }): void;
  /** Kills the process if it is running, then starts it and runs its main function. */
  restart(): void;
  /** Replaces the disk of a dead process by an empty one. */
  wipe(): void;
  /** SIGSTOP: timers and messages wait, and connections stay open. */
  pause(): void;
  /** SIGCONT: due timers run first, as on a real event loop. */
  resume(): void;
}

export interface VirtualEvent {
  readonly timeMs: number;
  readonly kind: 'timer' | 'soon' | 'io' | 'message' | 'world' | 'process';
  /** '' for the world itself. */
  readonly process: string;
  /** The change to a process or connection; otherwise ''. */
  readonly detail: string;
  /** The bytes of a message. */
  readonly bytes: Uint8Array | null;
}

export interface VirtualWorldOptions {
  readonly path?: Partial<PathOptions> | undefined;
  readonly disk?: { readonly syncMs?: Range | undefined } | undefined;
  /** Each clock's drift is drawn from ± this value, in parts per million. Default 0. */
  readonly driftPpm?: number | undefined;
  /** Initial wall clock time. */
  readonly wallMs?: number | undefined;
  /** Handles an uncaught error in a process. By default `run` throws it, with the seed. */
  readonly onError?: ((process: VirtualProcess, error: unknown) => void) | undefined;
}

export interface VirtualWorld {
  readonly seed: number | string;
  /** True time since the world began. */
  readonly nowMs: number;
  readonly random: Random;
  readonly network: VirtualNetwork;
  readonly processes: readonly VirtualProcess[];
  /** Creates and starts a process. `main` runs at every start. */
  createProcess(name: string, main?: (runtime: VirtualProcess) => void): VirtualProcess;
  /**
   * A timer in true time that belongs to no process, for clients, faults and checks. Returns a
   * function that cancels it.
   */
  after(ms: number, callback: () => void): () => void;
  run(ms: number): void;
  /** Runs until `condition` holds, testing it after every event. Returns false after `maxMs`. */
  runUntil(condition: () => boolean, maxMs: number): boolean;
  step(): boolean;
  /** Subscribes to all events. Returns a function that unsubscribes. */
  observe(observer: (event: VirtualEvent) => void): () => void;
  traceHash(): string;
}
