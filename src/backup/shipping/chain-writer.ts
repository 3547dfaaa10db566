/**
 * Appends to a backup chain. A chain breaks if unshipped log was dropped, another history wrote its
 * next piece, or one of its objects was removed or replaced. The head is updated periodically, so
 * that readers need not list all pieces.
 */

import type { Node } from '../../node/node.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { Base } from '../format/base.ts';
import { type Chain, lastPiece, readChain } from '../format/catalog.ts';
import type { Codec } from '../format/codec.ts';
import { type Piece, writePiece } from '../format/log.ts';
import {
  getHeader,
  type HeadHeader,
  type PieceHeader,
  type Position,
  putObject,
  unlessDamaged,
} from '../format/object.ts';
import { baseKey, headKey, NEWEST, pieceKey } from '../format/object-keys.ts';
import type { BackupStore } from '../stores/contract.ts';
import type { ClusterSpool } from './cluster-spool.ts';
import { nextObjectBytes, SMALL_OBJECT_BYTES } from './object-size.ts';
import { PIECE_BYTES, type Spool } from './spool.ts';

const PIECES_PER_HEAD = 60;
const MAX_STARTS = 1024;

export const LOG_NOT_KEPT =
  'no member kept the log that waited for upload (see backup.spoolDiskBytes)';
export const NOT_MOUNTED = 'the backup directory was not mounted';
export const OTHER_WRITER = 'another writer has continued it, such as a clone of this cluster';

export interface ChainWriterDeps {
  readonly node: Pick<Node, 'now' | 'replica'>;
  readonly store: BackupStore;
  readonly codec: Codec;
  readonly spool: Spool;
  readonly clusterSpool: ClusterSpool;
  /** Resolves when this node has applied everything that is committed now. */
  catchUp(): Promise<void>;
}

/** The time that a node has spent running entries. A leader runs a long write in its trial, before the entry. */
export function workMs({ replica }: Pick<Node, 'replica'>): number {
  return replica.appliedMs + replica.trialMs;
}

/** Calls must not overlap. */
export class ChainWriter {
  readonly name: string;
  end: Position;
  /** The newest base; null until the first is complete. */
  base: Base | null;
  /** Uncompressed log bytes that this node has shipped since `base`. */
  logBytes = 0;
  /** Why the chain cannot be continued; '' while it can. */
  broken = '';
  /** The first entry of a piece that was replaced after this writer had stored it. */
  replacedFrom: LogIndex | undefined;
  readonly #deps: ChainWriterDeps;
  #tail: PieceHeader | null;
  /**
   * This writer's first piece. Without conditional writes, a delayed upload from the previous
   * leader may replace it.
   */
  #contested: PieceHeader | null = null;
  /** The `workMs` at which `base` was cut, had this node been running since. */
  #workAtBase: number;
  #pieces = 0;
  #pieceBytes = PIECE_BYTES;
  /** First indexes of the newest pieces and the next one, plus the oldest as a fallback. */
  #starts: LogIndex[];

  constructor(deps: ChainWriterDeps, chain: Pick<Chain, 'name' | 'end' | 'bases' | 'tail'>) {
    this.#deps = deps;
    this.name = chain.name;
    this.end = chain.end;
    this.base = chain.bases.at(-1) ?? null;
    this.#tail = chain.tail;
    this.#starts = [chain.end.index + 1];
    const isAfterBase = this.base !== null && chain.end.index > this.base.index;
    const inheritedMs = isAfterBase ? Number(chain.tail?.replayMs) || 0 : 0;
    this.#workAtBase = workMs(deps.node) - inheritedMs;
    deps.spool.markUploaded(chain.end.index);
  }

  /** Whether the bases are for other keys than this node's. The chain then only gets the log up to its successor's base. */
  get hasOtherKeys(): boolean {
    return this.base !== null && this.base.keys.join() !== this.#deps.codec.sealsFor.join();
  }

  /** An estimate of the time that the entries since `base` take to replay. */
  get replayMs(): number {
    return Math.round(workMs(this.#deps.node) - this.#workAtBase);
  }

  /** Ships the log up to `index` at least, unless the chain breaks. */
  async shipTo(index: LogIndex): Promise<void> {
    await this.shipIfMounted(index);
    if (this.end.index >= index || this.broken !== '') return;
    await this.check();
    this.broken ||= NOT_MOUNTED;
  }

  /** Like `shipTo`, but the log waits while the chain is not in its directory. The next `check` ends that wait. */
  async shipIfMounted(index: LogIndex): Promise<void> {
    const { store, clusterSpool } = this.#deps;
    while (this.end.index < index && this.broken === '') {
      if (store.canBeUnmounted && (await this.#seemsUnmounted())) return;
      const maxBytes = Math.min(this.#pieceBytes, PIECE_BYTES);
      const piece = await clusterSpool.pieceAfter(this.end, maxBytes);
      if (piece === null) {
        await this.#adoptTail(LOG_NOT_KEPT);
        continue;
      }
      const isNew = await this.#write(piece);
      if (store.canBeUnmounted && !(await this.#isOnVolume(piece.header))) continue;
      if (isNew) {
        this.#contested ??= piece.header;
        this.logBytes += piece.bytes.length;
        await this.#advanceTo(piece.header);
      } else await this.#adoptExisting(piece.header.first);
    }
  }

  /** After a failure, the next piece is small. Readers skip the overlap if the larger one still arrives. */
  async #write(piece: Piece): Promise<boolean> {
    const { node, store, codec } = this.#deps;
    const [limit, startedAt] = [this.#pieceBytes, node.now()];
    this.#pieceBytes = SMALL_OBJECT_BYTES;
    const keys = this.hasOtherKeys && { keys: codec.sealsFor };
    const header = { ...piece.header, replayMs: this.replayMs, ...keys };
    const isNew = await writePiece(store, codec, this.name, { ...piece, header });
    this.#pieceBytes = nextObjectBytes(limit, piece.bytes.length, node.now() - startedAt);
    return isNew;
  }

  /**
   * Handles a piece that already exists. It comes from an attempt whose response was lost, the
   * previous leader, or a clone of this cluster.
   */
  async #adoptExisting(first: LogIndex): Promise<void> {
    const stored = await this.#header(pieceKey(this.name, first));
    if (stored !== null && (await this.#isOurs(stored))) await this.#advanceTo(stored);
    else if (stored !== null) await this.#adoptTail(OTHER_WRITER);
    else this.broken = 'its last log object is damaged';
  }

  /** Members drop what another leader has uploaded meanwhile. If the chain has not advanced that way, it breaks. */
  async #adoptTail(reason: string): Promise<void> {
    const { store } = this.#deps;
    for (let seen = this.end.index; ;) {
      const tail =
        this.base === null
          ? await lastPiece(store, this.name, seen + 1)
          : (await readChain(store, this.name))?.tail;
      if (tail == null || tail.index <= seen) break;
      const isOurs = await this.#isOurs(tail);
      if (isOurs) return this.#advanceTo(tail);
      if (isOurs === false) break;
      seen = tail.index;
    }
    this.broken = reason;
  }

  /** Null if no member has the entry any more. */
  async #isOurs({ index, crc }: PieceHeader): Promise<boolean | null> {
    const { spool, clusterSpool, catchUp } = this.#deps;
    if (index > spool.last) await catchUp();
    if (index > spool.last) return false;
    const known = await clusterSpool.crcAt(index);
    return known === null ? null : known === crc;
  }

  async #advanceTo(piece: PieceHeader): Promise<void> {
    this.end = piece;
    this.#tail = piece;
    if (this.#starts.push(piece.index + 1) > MAX_STARTS) this.#starts.splice(1, 1);
    this.#deps.spool.markUploaded(piece.index);
    if (++this.#pieces % PIECES_PER_HEAD !== 0) return;
    await this.check();
    await this.#writeHead(this.base);
  }

  /** Returns the first index of the piece where the log after a base at `index` starts. */
  pieceAfter(index: LogIndex): LogIndex {
    this.#starts = this.#starts.slice(this.#starts.findLastIndex((first) => first <= index + 1));
    return this.#starts[0]!;
  }

  /** Whether a piece might land beneath a mount point, which would leave a hole once the volume returns. */
  async #seemsUnmounted(): Promise<boolean> {
    if (this.base !== null) {
      if (await this.#has(baseKey(this.name, this.base.name))) return false;
      if (!(await this.#has(headKey(this.name)))) return true;
    }
    // A head alone proves nothing, because it may have been written beneath the mount point.
    return this.#tail !== null && !(await this.#has(pieceKey(this.name, this.#tail.first)));
  }

  /** The volume may have left during the upload, and may have returned since. So the piece is looked up last. */
  async #isOnVolume({ first }: PieceHeader): Promise<boolean> {
    return !(await this.#seemsUnmounted()) && this.#has(pieceKey(this.name, first));
  }

  async #has(key: string): Promise<boolean> {
    return (await this.#deps.store.get(key, 1)) !== null;
  }

  /** Checks that the objects that the chain depends on are still in the store. */
  async check(): Promise<void> {
    if (this.base === null) return;
    if ((await this.#header(baseKey(this.name, this.base.name))) === null) {
      this.broken ||= 'its newest full backup is missing from the store';
      this.base = null;
    } else if (this.#contested !== null && this.#contested.first >= this.base.piece) {
      const stored = await this.#header(pieceKey(this.name, this.#contested.first));
      if (stored?.crc === this.#contested.crc) return;
      this.broken ||= 'one of its log objects was removed or replaced';
      this.replacedFrom = this.#contested.first;
    }
  }

  /** Updates the pointers to a completed base. */
  async addBase(base: Base, workAtCut: number = workMs(this.#deps.node)): Promise<void> {
    if (this.#deps.store.canBeUnmounted && (await this.#seemsUnmounted())) {
      this.broken ||= NOT_MOUNTED;
      throw new QuorliteError('STORAGE_FAILED', `the full backup failed, because ${NOT_MOUNTED}`);
    }
    await this.#writeHead(base);
    await putObject(this.#deps.store, NEWEST, { chain: this.name });
    this.base = base;
    this.logBytes = 0;
    this.#workAtBase = workAtCut;
  }

  async #writeHead(base: Base | null): Promise<void> {
    if (base === null) return;
    const head: HeadHeader = { base: base.name, piece: this.#tail?.first ?? 0 };
    await putObject(this.#deps.store, headKey(this.name), head);
  }

  #header(key: string): Promise<PieceHeader | null> {
    return unlessDamaged(getHeader<PieceHeader>(this.#deps.store, key));
  }
}
