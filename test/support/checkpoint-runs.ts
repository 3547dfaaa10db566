/** Runs sequences of checkpoints on faulty disks and checks the state that survives. */
import { expect } from 'vitest';
import type { FileFolder } from '../../src/platform/files.ts';
import { createSnapshotStore } from '../../src/storage/checkpoint/snapshot-store.ts';
import type { SnapshotStore } from '../../src/storage/contract.ts';
import {
  createFaultyFolder,
  type FaultPlan,
  SimulatedCrash,
} from '../../src/storage/faulty-folder.ts';
import {
  createMemoryFolder,
  type MemoryFolder,
  type Survival,
} from '../../src/storage/memory-folder.ts';
import { transfer, World } from './conformance/snapshot-store.ts';

/** Callbacks wait here until `drain`: whole runs are synchronous. */
export class Later {
  readonly #queue: (() => void)[] = [];
  readonly push = (callback: () => void): void => void this.#queue.push(callback);

  drain(): void {
    while (this.step());
  }

  /** Runs the next callback. Returns false if there is none. */
  step(): boolean {
    const next = this.#queue.shift();
    next?.();
    return next !== undefined;
  }

  clear(): void {
    this.#queue.length = 0;
  }
}

/** The state of a run, from which the allowed disk contents follow. */
export interface Run {
  readonly folder: MemoryFolder;
  readonly later: Later;
  /** The world at each checkpoint that was begun. */
  readonly worlds: World[];
  /** How many of them were reported durable; 0 before the first. */
  durable: number;
  failure: Error | null;
  died: boolean;
}

/** The sequence of checkpoints in a run. */
export interface Shape {
  readonly rounds: number;
  /**
   * The round before which the store is reopened, and the round whose checkpoint comes from a peer.
   */
  readonly reopened: number;
  readonly received: number;
  readonly levelBytes?: number | undefined;
  /**
   * If true, checkpoints merge no older files. Merges run in the background while later checkpoints
   * are written.
   */
  readonly beside?: boolean | undefined;
  /** Applies the changes of a round, starting at round 1. */
  change(world: World, round: number): void;
}

/** Changes that make deltas small at first and then large enough to be merged into a base. */
export function change(world: World, round: number): void {
  for (let page = 1; page <= (round === 1 ? 22 : 4); page++) {
    world.page(((page * round * 7) % 24) + 1, (page * round) % 256);
  }
  if (round === 4) world.resize(12);
  for (let i = 0; i < 20; i++)
    world.set('keys', `${(i * round) % 33}`, i % 5 === 0 ? null : `v${round}`);
}

/** Six checkpoints, a restart, a snapshot from a peer, and one checkpoint on top. */
export const FEW: Shape = { rounds: 8, reopened: 5, received: 7, change };

/** Like `FEW`, with background merges only. */
export const BESIDE: Shape = { ...FEW, rounds: 9, received: 8, beside: true };

/** Takes the checkpoints of `shape` on a disk with the faults of `plan`. */
export function runWith(plan: FaultPlan, shape: Shape = FEW): Run {
  const later = new Later();
  const folder = createMemoryFolder({ later: later.push });
  const faulty = createFaultyFolder(folder, plan);
  const run: Run = { folder, later, worlds: [], durable: 0, failure: null, died: false };
  try {
    const world = new World();
    const { levelBytes } = shape;
    const merging = shape.beside ? new Later() : undefined;
    let store = opened(faulty, levelBytes);
    for (let round = 1; round <= shape.rounds && run.failure === null; round++) {
      shape.change(world, round);
      if (round === shape.reopened) {
        merging?.clear();
        store = opened(faulty, levelBytes);
      }
      if (round === shape.received) receiveFromPeer(run, store, world);
      else take(run, store, world, merging);
      if (merging) store.merge!(merging.push, () => {});
    }
    while (merging?.step()) later.drain();
  } catch (error) {
    if (error instanceof SimulatedCrash) run.died = true;
    else if ((error as { code?: string }).code === 'STORAGE_FAILED') run.failure = error as Error;
    else throw error;
  }
  return run;
}

export function opened(folder: FileFolder, levelBytes?: number): SnapshotStore {
  const store = createSnapshotStore({ folder, levelBytes });
  store.open()?.content.close();
  return store;
}

/**
 * Takes a checkpoint of `world` and records the result. With `merging`, also advances a background
 * merge by one step.
 */
export function take(run: Run, store: SnapshotStore, world: World, merging?: Later): void {
  const cut = world.cut(store.newest?.index ?? 0);
  const number = run.worlds.push(world.copy());
  const mergeBytes = merging ? 0 : undefined;
  store.write(cut, run.later.push, (error) => settled(run, number, error), mergeBytes);
  run.later.step();
  merging?.step();
  run.later.drain();
}

function receiveFromPeer(run: Run, store: SnapshotStore, world: World): void {
  const peer = createMemoryFolder({ later: run.later.push });
  const source = opened(peer);
  source.write(world.cut(0), run.later.push, () => {});
  run.later.drain();
  const number = run.worlds.push(world.copy());
  const reader = source.read()!;
  const receiver = store.receive(reader.manifest)!;
  transfer(reader, receiver, 30_000);
  receiver.finish((error) => settled(run, number, error));
  run.later.drain();
}

function settled(run: Run, number: number, error: Error | null): void {
  if (error === null) run.durable = number;
  else run.failure = error;
}

/**
 * Reopens the store, checks that it holds one of the allowed states, then takes another checkpoint.
 */
export function expectSafe(run: Run): void {
  const found = createSnapshotStore({ folder: run.folder }).open();
  if (found === null) {
    expect(run.durable).toBe(0);
    return;
  }
  const { index } = found.content.meta;
  const number = run.worlds.findIndex((world) => world.index === index) + 1;
  expect(number).toBeGreaterThanOrEqual(Math.max(1, run.durable));
  const world = run.worlds[number - 1]!.copy();
  world.expectIn(found.content);
  expect(found.fellBack).toBe(false);
  found.content.close();
  const store = opened(run.folder);
  change(world, 9);
  const again: Run = { ...run, worlds: [], durable: 0, failure: null };
  take(again, store, world);
  expect(again.failure).toBeNull();
  run.folder.crash();
  const { content } = createSnapshotStore({ folder: run.folder }).open()!;
  world.expectIn(content);
  content.close();
}

/** Chooses from a seed which unsynced changes survive a power failure. */
export function chooser(seed: number): () => Survival {
  let state = seed | 1;
  const decide = (): boolean => {
    state = Math.imul(state ^ (state >>> 15), 0x2c1b3c6d) + 0x9e3779b9;
    return ((state >>> 13) & 1) === 1;
  };
  return () => (decide() ? decide() : () => decide());
}
