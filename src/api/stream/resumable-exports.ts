/**
 * Exports that outlive their connection. Each keeps its snapshot open and retains the chunks that may not have arrived,
 * so a client that resumes one receives the same bytes as without the interruption.
 */

import { bytesToHex } from '@noble/hashes/utils.js';
import type { Platform, TimerHandle } from '../../platform/contract.ts';
import type { DatabaseExport } from '../../state-machine/reads/export.ts';
import { QuorliteError } from '../../util/error.ts';
import { UnreadBytes } from '../../util/slow-transfer.ts';
import type { Caller } from '../access/contract.ts';
import type { StreamLimits } from './limits.ts';

/** Further exports run, but cannot be resumed. */
const MAX_EXPORTS = 4;
/** Covers a stream's credit, or the socket buffers under an HTTP response. */
const RETAINED_BYTES = 8 * 1024 * 1024;
const ID_BYTES = 16;

type Export = Pick<DatabaseExport, 'read' | 'close'>;

/** The retained exports of a node by id, oldest first. */
export type ResumableExports = Map<string, ResumableExport>;

interface ExportContext {
  readonly service: { readonly id: number; readonly databaseId?: number | undefined };
  readonly platform: Platform;
  readonly limits: StreamLimits;
  readonly exports: ResumableExports;
  readonly caller?: Caller;
}

/** A renewed JWT keeps its id, but may have other rights. */
function ownerOf({ caller }: ExportContext): string {
  return JSON.stringify([caller?.id, caller?.holder.grant]);
}

/** Finds only the caller's own exports. */
export function findExport(context: ExportContext, id: unknown): ResumableExport | undefined {
  const found = context.exports.get(id as string);
  return found?.owner === ownerOf(context) ? found : undefined;
}

export function exportExpired(): QuorliteError {
  return new QuorliteError(
    'SNAPSHOT_TOO_OLD',
    'the node no longer has this export: restart the export',
  );
}

export class ResumableExport {
  readonly id: string;
  readonly owner: string;
  readonly database: number | undefined;
  readonly #context: ExportContext;
  /** Null after its end. */
  #source: Export | null;
  /** The latest chunks, from offset `#start` to `#end`. */
  readonly #chunks: Uint8Array[] = [];
  #start = 0;
  #end = 0;
  /** The chunks that the current reader still needs again. */
  #repeated: Uint8Array[] = [];
  /** Stops the current reader, whose connection may be dead without the node knowing. */
  #evict: (() => void) | null;
  #timer: TimerHandle | null = null;

  constructor(context: ExportContext, source: Export, evict: () => void) {
    const { exports, platform, service } = context;
    const id = new Uint8Array(ID_BYTES);
    platform.entropy.fill(id);
    this.id = `${service.id}.${bytesToHex(id)}`;
    this.owner = ownerOf(context);
    this.database = service.databaseId;
    this.#context = context;
    this.#source = source;
    this.#evict = evict;
    for (const old of exports.values()) {
      // A client may exit before it confirms an export that was sent completely.
      const isExpendable = old.owner === this.owner || old.#source === null;
      if (exports.size >= MAX_EXPORTS && old.#evict === null && isExpendable) old.close();
    }
    if (exports.size < MAX_EXPORTS) exports.set(this.id, this);
  }

  /** See `DatabaseExport.read`. */
  read(maxBytes: number): Uint8Array | null {
    if (this.#repeated.length > 0) return this.#repeated.shift()!;
    const { exports, limits } = this.#context;
    const chunk = this.#source?.read(maxBytes) ?? null;
    if (chunk === null) this.#closeSource();
    else if (chunk.length > 0 && exports.has(this.id)) {
      this.#chunks.push(chunk);
      this.#end += chunk.length;
      while (this.#end - this.#start > Math.min(RETAINED_BYTES, limits.bufferedBytes) + maxBytes)
        this.#start += this.#chunks.shift()!.length;
    }
    return chunk;
  }

  /** Continues at `offset` for a new reader. Returns false unless a retained chunk starts or ends there. */
  resume(offset: unknown, evict: () => void): boolean {
    let first = 0;
    for (let at = this.#start; at !== offset; at += this.#chunks[first++]!.length)
      if (first === this.#chunks.length) return false;
    this.#replaceReader(evict);
    this.#repeated = this.#chunks.slice(first);
    return true;
  }

  /** The reader has lost its connection, or has sent the last chunk, which may still be lost. */
  detach(): void {
    const { exports, platform, limits } = this.#context;
    this.#evict = null;
    const unread = new UnreadBytes();
    if (this.#source === null) unread.sent(this.#end - this.#start);
    if (!exports.has(this.id)) this.close();
    else
      this.#timer = platform.timers.after(unread.stretch(limits.snapshotIdleMs), () =>
        this.close(),
      );
  }

  close(): void {
    this.#context.exports.delete(this.id);
    this.#replaceReader(null);
    this.#closeSource();
  }

  #replaceReader(evict: (() => void) | null): void {
    if (this.#timer !== null) this.#context.platform.timers.cancel(this.#timer);
    this.#timer = null;
    this.#evict?.();
    this.#evict = evict;
  }

  #closeSource(): void {
    this.#source?.close();
    this.#source = null;
  }
}
