/**
 * How a chain grows, and when it cannot: its log was dropped, another history has written its next piece, or somebody removed
 * or replaced a part of it. Its head is written every so many pieces, so that nobody has to list them all.
 */
import type { LogIndex } from '../../wire/entry.ts';
import type { Base } from '../format/base.ts';
import type { Chain } from '../format/catalog.ts';
import type { Codec } from '../format/codec.ts';
import { writePiece } from '../format/log.ts';
import { baseKey, headKey, NEWEST, pieceKey } from '../format/names.ts';
import {
  getHeader,
  type HeadHeader,
  type PieceHeader,
  type Position,
  putObject,
  unlessDamaged,
} from '../format/object.ts';
import type { BackupStore } from '../stores/contract.ts';
import type { Spool } from './spool.ts';

const PIECES_PER_HEAD = 60;
const KEPT_STARTS = 1024;

/** What a chain is written with. */
export interface ChainTools {
  readonly store: BackupStore;
  readonly codec: Codec;
  readonly spool: Spool;
  /** Resolves when all that the cluster has committed by now is applied here. */
  catchUp(): Promise<void>;
}

/** The writing end of one chain. Its calls must not overlap. */
export class ChainWriter {
  readonly name: string;
  /** The last entry that is stored. */
  end: Position;
  /** The newest one; null until the first is complete. */
  base: Base | null;
  /** Bytes of log that this node has shipped behind it, before compression. */
  logBytes = 0;
  /** Why it cannot go on; '' while it can. */
  broken = '';
  readonly #tools: ChainTools;
  #tail: PieceHeader | null;
  /** Our first piece: where a store has no conditional writes, a late upload of the last leader may replace it. */
  #contested: PieceHeader | null = null;
  #pieces = 0;
  /** Where the newest pieces begin, and the next one. The first is kept for want of a better one. */
  #starts: LogIndex[];

  constructor(tools: ChainTools, chain: Pick<Chain, 'name' | 'end' | 'bases' | 'tail'>) {
    this.#tools = tools;
    this.name = chain.name;
    this.end = chain.end;
    this.base = chain.bases.at(-1) ?? null;
    this.#tail = chain.tail;
    this.#starts = [chain.end.index + 1];
  }

  /** Ships the log up to `index` at least, unless the chain breaks. */
  async shipTo(index: LogIndex): Promise<void> {
    const { store, codec, spool } = this.#tools;
    while (this.end.index < index && this.broken === '') {
      const piece = spool.pieceBehind(this.end);
      if (piece === null) this.broken = 'the log waiting for upload exceeded backup.spoolBytes';
      else if (await writePiece(store, codec, this.name, piece)) {
        this.#contested ??= piece.header;
        this.logBytes += piece.bytes.length;
        await this.#reached(piece.header);
      } else await this.#passOver(piece.header.first);
    }
  }

  /** The piece is there: of an attempt whose answer was lost, of the last leader, or of a copy of this cluster. */
  async #passOver(first: LogIndex): Promise<void> {
    const { spool, catchUp } = this.#tools;
    const found = await this.#header(pieceKey(this.name, first));
    if (found !== null && found.index > spool.last) await catchUp();
    if (found !== null && spool.crcAt(found.index) === found.crc) await this.#reached(found);
    else this.broken = 'another writer has continued it, such as a clone of this cluster';
  }

  async #reached(piece: PieceHeader): Promise<void> {
    this.end = piece;
    this.#tail = piece;
    if (this.#starts.push(piece.index + 1) > KEPT_STARTS) this.#starts.splice(1, 1);
    this.#tools.spool.forgetBefore(piece.index);
    if (++this.#pieces % PIECES_PER_HEAD !== 0) return;
    await this.check();
    await this.#writeHead(this.base);
  }

  /** The piece from which the log behind a base at `index` is followed. */
  pieceBehind(index: LogIndex): LogIndex {
    this.#starts = this.#starts.slice(this.#starts.findLastIndex((first) => first <= index + 1));
    return this.#starts[0]!;
  }

  /** Looks whether what the chain builds on is still there. */
  async check(): Promise<void> {
    if (this.base === null) return;
    if ((await this.#header(baseKey(this.name, this.base.name))) === null) {
      this.broken ||= 'its newest full backup is missing from the store';
      this.base = null;
    } else if (this.#contested !== null && this.#contested.first >= this.base.piece) {
      const found = await this.#header(pieceKey(this.name, this.#contested.first));
      if (found?.crc !== this.#contested.crc) this.broken ||= 'one of its log objects was replaced';
    }
  }

  /** Points to a base that is complete. */
  async addBase(base: Base): Promise<void> {
    await this.#writeHead(base);
    await putObject(this.#tools.store, NEWEST, { chain: this.name });
    this.base = base;
    this.logBytes = 0;
  }

  async #writeHead(base: Base | null): Promise<void> {
    if (base === null) return;
    const head: HeadHeader = { base: base.name, piece: this.#tail?.first ?? 0 };
    await putObject(this.#tools.store, headKey(this.name), head);
  }

  #header(key: string): Promise<PieceHeader | null> {
    return unlessDamaged(getHeader<PieceHeader>(this.#tools.store, key));
  }
}
