/** The part of a member that serves pulls (decision 0077). The runtime supplies it, so web pages do not download it. */

import type { Node } from '../../../../node/node.ts';
import type { PullPart } from '../../../../node/node-options.ts';
import type { PullCall } from '../../../../node/pull-contract.ts';
import { formatId } from '../../../../node/reports/format-id.ts';
import { asQuorliteError, type QuorliteError } from '../../../../util/error.ts';
import { type DatabaseId, MAIN_ID } from '../../../../wire/databases.ts';
import type { LogIndex } from '../../../../wire/entry.ts';
import { originOf } from '../../../../wire/position.ts';
import type { PartHead } from '../wire/pull.ts';
import type { Done, PreviewCall, PullServer, UserPreview, WakeListener } from './contract.ts';
import { AGAIN, type Attempt, PullQueue, SLEEP } from './queue.ts';
import { decodePull, type ReceivedPull } from './request.ts';
import { previewOf, type UserView } from './scopes.ts';
import type { Work } from './snapshot.ts';
import { Transfer } from './transfer.ts';

/** The responses whose snapshots are held between two parts. Any other is computed again for each part. */
const HELD = { onServer: 64, elsewhere: 8, perSubject: 3, idleMs: 60_000 } as const;

export function openPulls(node: Node): PullPart {
  return new Pulls(node);
}

class Pulls implements PullPart, PullServer {
  refuseUsers: PullServer['refuseUsers'];
  readonly #node: Node;
  readonly #queue: PullQueue;
  /** Each with the key of its database, request and subject. */
  readonly #transfers = new Map<Transfer, string>();
  readonly #counts = {
    sync_pulls_total: 0,
    sync_sent_bytes_total: 0,
    sync_comparisons_total: 0,
    sync_mismatches_total: 0,
  };

  constructor(node: Node) {
    this.#node = node;
    this.#queue = new PullQueue(node);
  }

  pull(call: PullCall, done: Done<Uint8Array>): () => void {
    const { database = MAIN_ID, subject, body, worked } = call;
    let decoded: ReceivedPull;
    try {
      if (this.refuseUsers) throw this.refuseUsers();
      decoded = decodePull(body);
    } catch (error) {
      done(asQuorliteError(error, 'not-applied'), null);
      return () => {};
    }
    // Only the body is retained, because its size is known.
    const { cursor, waits, hasDigests } = decoded;
    const wanted = { key: `${database} ${decoded.hash} ${subject}`, head: decoded.head };
    const work = (view: UserView, maySleep: boolean): Attempt<Uint8Array> =>
      this.#readPart(call, wanted, view, maySleep);
    const waitMs = waits && !hasDigests ? call.waitMs : 0;
    // A first pull is linearizable, like the first result of a live query.
    const minIndex = cursor.origin === this.#originOf(database) ? cursor.index : Infinity;
    return this.#queue.add(
      { database, subject, bytes: body.length, minIndex, waitMs, work, worked },
      done,
    );
  }

  #originOf(database: DatabaseId | undefined): string {
    return originOf(formatId(this.#node.identity.cluster), database);
  }

  *#readPart(
    call: PullCall,
    wanted: { readonly key: string; head: PartHead },
    now: UserView,
    maySleep: boolean,
  ): Attempt<Uint8Array> {
    const { key, head } = wanted;
    const held = head.part === 0 ? undefined : this.#find(key, head);
    const transfer = held ?? this.#begin(call, now);
    this.#transfers.delete(transfer);
    try {
      if (held && !(yield* held.isAllowed(now))) return AGAIN;
      const { part } = transfer;
      const bytes = yield* transfer.read(head);
      if (bytes === null) {
        // A new snapshot may still continue what a held one cannot.
        if (!held) wanted.head = { ...head, part: 0, checksum: 0 };
        return AGAIN;
      }
      if (transfer.isEmpty && maySleep) return SLEEP;
      if (transfer.part > part) transfer.progressAt = this.#node.now();
      const { summary } = transfer;
      this.#counts.sync_sent_bytes_total += bytes.length;
      if (summary) {
        if (summary.compare) this.#counts.sync_comparisons_total++;
        else if (!summary.missing) this.#counts.sync_pulls_total++;
        this.#counts.sync_mismatches_total += summary.faults;
      } else if (this.#mayHold(call.subject)) this.#transfers.set(transfer, key);
      return bytes;
    } finally {
      if (!this.#transfers.has(transfer)) transfer.view.snapshot.close();
    }
  }

  /** Two devices of a user can send the same request. A response is behind if other members have sent some parts. */
  #find(key: string, head: PartHead): Transfer | undefined {
    const same = [...this.#transfers].flatMap(([one, its]) => (its === key ? one : []));
    return same.find((one) => one.continues(head)) ?? same.find(({ part }) => part < head.part - 1);
  }

  #begin({ body, user, database }: PullCall, now: UserView): Transfer {
    const request = decodePull(body);
    const { index } = request.cursor;
    const termAtCursor = index > now.snapshot.index ? null : this.#node.replica.raft.termAt(index);
    const origin = this.#originOf(database);
    now.snapshot.retain();
    return new Transfer({ ...now, user, origin, termAtCursor, sentScopes: new Set() }, request);
  }

  #mayHold(subject: string): boolean {
    const own = [...this.#transfers].filter(([{ view }]) => view.subject === subject);
    if (own.length >= HELD.perSubject) this.#release(own[0]![0]);
    return this.#transfers.size < (this.#node.options.server ? HELD.onServer : HELD.elsewhere);
  }

  #release(transfer: Transfer): void {
    transfer.view.snapshot.close();
    this.#transfers.delete(transfer);
  }

  preview(
    { database = MAIN_ID, subject, limit }: PreviewCall,
    done: Done<UserPreview>,
  ): () => void {
    const work = (view: UserView): Work<UserPreview> => previewOf(view, limit);
    return this.#queue.add(
      { database, subject, bytes: 0, minIndex: Infinity, waitMs: 0, work },
      done,
    );
  }

  watch(database: DatabaseId, listener: WakeListener, after?: LogIndex): () => void {
    return this.#queue.serve(database).database.watch(listener, after);
  }

  maintain(): void {
    const node = this.#node;
    for (const transfer of this.#transfers.keys()) {
      const { view, progressAt } = transfer;
      const isObsolete = !this.#queue.isCurrent(view.feed) || node.now() - progressAt > HELD.idleMs;
      if (isObsolete || view.snapshot.pages.pin.exceeds?.(node.options.limits.maxPinBytes))
        this.#release(transfer);
    }
    this.#queue.maintain();
  }

  numbers(): ReturnType<PullPart['numbers']> {
    return { ...this.#counts, ...this.#queue.numbers() };
  }

  stop(error: QuorliteError): void {
    this.#queue.stop(error);
    for (const transfer of this.#transfers.keys()) this.#release(transfer);
  }
}
