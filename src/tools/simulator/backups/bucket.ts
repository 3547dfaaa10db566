/**
 * A simulated object store for backups. Requests take time, can fail, and can outlive their sender.
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { collect } from '../../../backup/async-helpers.ts';
import { join } from '../../../backup/bytes.ts';
import type { Codec } from '../../../backup/format/codec.ts';
import { NodeBackups } from '../../../backup/node-backups.ts';
import type { BackupStore, Bytes } from '../../../backup/stores/contract.ts';
import type { ResolvedBackup } from '../../../config/backup-config.ts';
import type { OpenBackups } from '../../../node/node-options.ts';
import type { Timers } from '../../../platform/contract.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { FaultContext } from '../faults/contract.ts';
import type { Run } from '../run.ts';
import type { Random } from '../virtual/random.ts';

/** Maximum request latency, when healthy and when slow. */
const QUICK_MS = 20;
const SLOW_MS = 2000;

const CONFIG: ResolvedBackup = {
  to: 'the bucket',
  continuous: true,
  interval: 500,
  cron: 'by the schedule of the run',
  keep: 30 * 86_400_000,
  spoolBytes: 1024 * 1024,
  spoolDiskBytes: 1024 * 1024 * 1024,
  publicKey: [],
  verifyEvery: 0,
  restoreIfEmpty: false,
  restoreRequired: false,
  restoreTokens: false,
};

/** A no-op codec: gzip and age run in real time, and differ between runtimes. */
const PLAIN: Codec = {
  sealsFor: [],
  opensFor: [],
  async seal(content) {
    if (content instanceof Uint8Array) return content.slice();
    return join(await collect({ [Symbol.asyncIterator]: () => content }));
  },
  open: async (_, body) => body,
};

export class Bucket {
  /** During an outage, every request fails without an effect. */
  isDown = false;
  readonly #run: Pick<Run, 'world'>;
  readonly #random: Random;
  readonly objects: Map<string, Bytes> = new Map();
  readonly #fullBackupMs: number;
  readonly #config: ResolvedBackup;
  #longestMs = QUICK_MS;
  #failing = 0;

  constructor(run: Pick<Run, 'world'>, config: Partial<ResolvedBackup> = {}) {
    this.#config = { ...CONFIG, ...config };
    this.#run = run;
    this.#random = run.world.random.split('bucket');
    this.#fullBackupMs = config.cron === 'off' ? Infinity : this.#random.pick([5000, 3_600_000]);
  }

  /** The real backup code, with this bucket as its store. An earlier release passes its own class. */
  readonly openBackups: OpenBackups = (node, Backups = NodeBackups) =>
    new Backups(node, {
      config: this.#config,
      schedule: (wallMs) => wallMs + this.#fullBackupMs,
      codec: Promise.resolve(PLAIN),
      createCodec: async () => PLAIN,
      partBytes: 16 * 1024,
      openStore: ({ signal }) => this.#store(node.options.platform.timers, signal),
    });

  /** A fault strand: periodically slows the bucket down, fails its requests, or takes it down. */
  async injectFaults(context: FaultContext): Promise<void> {
    const { random } = context;
    while (!context.isOver) {
      this.#longestMs = random.pick([QUICK_MS, QUICK_MS, SLOW_MS]);
      this.#failing = random.pick([0, 0, 0, 0.3, 1]);
      context.log(`the bucket takes up to ${this.#longestMs} ms; failure rate ${this.#failing}`);
      await context.waitRandom();
      if (random.chance(0.2)) await this.#outage(context);
    }
    this.#longestMs = QUICK_MS;
    this.#failing = 0;
  }

  /** It outlasts several faults of the other strands. */
  async #outage(context: FaultContext): Promise<void> {
    context.log('the bucket is down');
    this.isDown = true;
    for (let waits = context.random.between(2, 8); waits > 0; waits--) await context.waitRandom();
    this.isDown = false;
  }

  #store(timers: Timers, signal: AbortSignal | undefined): BackupStore {
    const objects = this.objects;
    const request = <T>(serve: () => T): Promise<T> => this.#request(timers, signal, serve);
    const keys = (): string[] => [...objects.keys()].sort();
    return {
      label: CONFIG.to,
      sha256: async (bytes) => bytesToHex(sha256(bytes)),
      put: (key, bytes) => request(() => void objects.set(key, bytes.slice())),
      create: (key, bytes) =>
        request(() => !objects.has(key) && objects.set(key, bytes.slice()).has(key)),
      get: (key, maxBytes) => request(() => objects.get(key)?.slice(0, maxBytes) ?? null),
      async *list(folder, after = '') {
        yield* await request(() =>
          keys().filter((key) => key.startsWith(`${folder}/`) && key > after),
        );
      },
      folders: () => request(() => [...new Set(keys().map((key) => key.split('/')[0]!))].sort()),
      delete: (key) => request(() => void objects.delete(key)),
    };
  }

  /**
   * A request executes in world time and responds on the process's timers. A failed request may
   * have taken effect.
   */
  #request<T>(timers: Timers, signal: AbortSignal | undefined, serve: () => T): Promise<T> {
    const random = this.#random;
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      this.#run.world.after(random.between(1, this.#longestMs), () => {
        const fails = this.isDown || random.chance(this.#failing);
        const result = !fails || (!this.isDown && random.chance(0.5)) ? serve() : undefined;
        timers.after(1, () => {
          if (signal?.aborted) reject(signal.reason);
          else if (fails) reject(unavailable());
          else resolve(result as T);
        });
      });
    });
  }
}

function unavailable(): QuorliteError {
  return new QuorliteError('STORAGE_FAILED', 'the bucket does not respond', { retryable: true });
}
