/**
 * The spools of all members. A leader that joined or installed a snapshot during an outage of the store lacks some of the
 * waiting entries, and reads them from another member.
 */
import { fromBase64, toBase64 } from '@exodus/bytes/base64.js';
import type { SpoolRequest } from '../../node/backup-contract.ts';
import type { Node } from '../../node/node.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex, ReplicaId } from '../../wire/entry.ts';
import { join } from '../bytes.ts';
import type { Piece } from '../format/log.ts';
import type { PieceHeader } from '../format/object.ts';
import type { Spool } from './spool.ts';

/** Responses share a lane with heartbeats. */
const PAGE_BYTES = 64 * 1024;
const RESPONSE_MS = 10_000;
/** A new leader ships no log while it waits for this response. Without it, a full backup is only taken twice. */
const UPLOAD_RESPONSE_MS = 2000;
/** How long a leader waits for a voter that may have the entries. Nothing is backed up meanwhile. */
const ABSENCE_MS = 60_000;

/** A part of a piece of `size` bytes. */
interface Page {
  readonly header: PieceHeader;
  readonly size: number;
  readonly base64: string;
}

type PieceRequest = Omit<SpoolRequest & { readonly read: 'piece' }, 'offset'>;

export class ClusterSpool {
  readonly #node: Node;
  readonly #own: Spool;
  /** The piece that a leader is reading. */
  #served: Piece | null = null;
  /** The entry that no responding member has, and when this leader first noticed. */
  #missing = { index: 0, term: 0, since: 0 };

  constructor(node: Node, own: Spool) {
    this.#node = node;
    this.#own = own;
  }

  /** Like `Spool.crcAt`. Throws `NOT_READY` while a voter that may have the entry does not respond. */
  async crcAt(index: LogIndex): Promise<number | null> {
    return (
      this.#own.crcAt(index) ??
      this.#fromAny(index, (member) => this.#ask<number>(member, { read: 'crc', index }))
    );
  }

  /** Like `Spool.pieceAfter`. Throws like `crcAt`. */
  async pieceAfter(
    { index, wall }: Pick<PieceHeader, 'index' | 'wall'>,
    maxBytes: number,
  ): Promise<Piece | null> {
    const request: PieceRequest = { read: 'piece', index, wall, maxBytes };
    return (
      this.#own.pieceAfter(request, maxBytes) ??
      this.#fromAny(index + 1, (member) => this.#download(member, request))
    );
  }

  /** The running uploads of the other members that respond. */
  async uploads<Upload>(): Promise<Upload[]> {
    const { replica, self } = this.#node;
    const responses = replica.raft.membership.members
      .filter((member) => member.replica !== self)
      .map((member) => this.#ask<Upload>(member.replica, { read: 'upload' }).catch(() => null));
    return (await Promise.all(responses)).filter((upload) => upload !== null);
  }

  /** Responds to the leader. Null if this node lacks the entry. */
  serve(request: Exclude<SpoolRequest, { read: 'upload' }>): number | Page | null {
    if (request.read === 'crc') return this.#own.crcAt(request.index);
    const { index, offset, maxBytes } = request;
    if (index >= this.#own.last) return null;
    const continues = offset > 0 && this.#served?.header.first === index + 1;
    const piece = continues ? this.#served : this.#own.pieceAfter(request, maxBytes);
    if (piece === null) return null;
    const { header, bytes } = piece;
    const end = offset + PAGE_BYTES;
    this.#served = end < bytes.length ? piece : null;
    return { header, size: bytes.length, base64: toBase64(bytes.subarray(offset, end)) };
  }

  async #fromAny<T>(
    index: LogIndex,
    read: (member: ReplicaId) => Promise<T | null>,
  ): Promise<T | null> {
    const { membership, term } = this.#node.replica.raft;
    const absent: number[] = [];
    for (const { replica, node } of membership.members) {
      if (replica === this.#node.self) continue;
      try {
        const found = await read(replica);
        if (found !== null) return found;
      } catch (error) {
        if (!(error instanceof QuorliteError)) throw error;
        if (membership.voters.includes(replica)) absent.push(node);
      }
    }
    const now = this.#node.now();
    if (this.#missing.index !== index || this.#missing.term !== term)
      this.#missing = { index, term, since: now };
    if (absent.length === 0 || now - this.#missing.since >= ABSENCE_MS) return null;
    const message = `the backup needs log entry ${index}, which only node ${absent.join(' or ')} may have`;
    throw new QuorliteError('NOT_READY', message, {
      hint: 'start that node; otherwise a new backup starts within a minute, after a gap',
    });
  }

  async #download(member: ReplicaId, request: PieceRequest): Promise<Piece | null> {
    const first = await this.#ask<Page>(member, { ...request, offset: 0 });
    if (first === null) return null;
    const parts = [fromBase64(first.base64)];
    for (let offset = PAGE_BYTES; offset < first.size; offset += PAGE_BYTES) {
      const page = await this.#ask<Page>(member, { ...request, offset });
      if (page?.size !== first.size || page.header.index !== first.header.index)
        throw new QuorliteError('CONFLICT', 'the spool changed while it was read');
      parts.push(fromBase64(page.base64));
    }
    return { header: first.header, bytes: join(parts) };
  }

  async #ask<T>(member: ReplicaId, request: SpoolRequest): Promise<T | null> {
    const { peers, requests } = this.#node;
    if (!peers.connected(member))
      throw new QuorliteError('NOT_READY', 'the member is not connected');
    const isUpload = request.read === 'upload';
    const timeoutMs = isUpload ? UPLOAD_RESPONSE_MS : RESPONSE_MS;
    return new Promise((resolve, reject) => {
      requests.ask(member, { op: 'spool', request }, timeoutMs, (error, response) =>
        error ? reject(error) : resolve((response ?? null) as T | null),
      );
    });
  }
}
