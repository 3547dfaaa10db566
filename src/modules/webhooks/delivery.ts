/**
 * Webhook delivery on the leader. One request is in flight at a time, and the next waits until its
 * result is in the log. A new leader therefore repeats at most one request, and a deposed leader
 * sends no second one.
 */
import type { NodeParts } from '../../node/parts.ts';
import { ModuleReads } from '../../node/reads/module-reads.ts';
import { reword } from '../../state-machine/rewording.ts';
import { crc32c } from '../../wire/crc32c.ts';
import { asQuorliteError } from '../../wire/error.ts';
import { writeOperation } from '../../wire/operation.ts';
import { type ChangePage, decodePage } from '../changes/decode.ts';
import { changeJson } from '../changes/json.ts';
import { CHANGES } from '../changes/operations.ts';
import { HEAD } from '../changes/segments.ts';
import { changes } from '../changes/state.ts';
import { POLL_MARGIN_MS } from '../retry-wait.ts';
import { TRIED } from './operations.ts';
import { type Message, type Post, post } from './post.ts';
import { MAX_WEBHOOKS, type Webhook, webhooks } from './state.ts';

/** Bounds of the exponential backoff after a failure. */
const FIRST_PAUSE_MS = 500;
const MAX_PAUSE_MS = 60_000;
/** After this time, a webhook with idle tables advances past the changes of other tables. */
const QUIET_MS = 20_000;

/** A result page, and a description of the gap before it, if any. */
type Batch = ChangePage & { readonly gap?: string };

/** Names of the webhooks that each node is delivering. */
const sending = new WeakMap<NodeParts, Set<string>>();

/**
 * Called periodically on the leader. Starts a delivery for each webhook that has none, which also
 * restarts one that a cluster failure interrupted.
 */
export function sendWebhooks(
  node: NodeParts,
  deliver: (name: string, setAt: number) => Promise<void> = async (name, setAt) =>
    new Delivery(node, name, setAt).run(),
): void {
  const records = node.replica.stateMachine.acting?.recordsIfAny(webhooks);
  if (records === undefined) return;
  const names = sending.get(node) ?? new Set();
  sending.set(node, names);
  for (const [name, { setAt }] of records.list('', '', MAX_WEBHOOKS, 0)) {
    if (names.has(name)) continue;
    names.add(name);
    deliver(name, setAt)
      .catch((thrown) => {
        const { code } = asQuorliteError(thrown);
        node.options.logger.warn('webhook interrupted', { webhook: name, code });
      })
      .finally(() => names.delete(name));
  }
}

/** Delivers one webhook until this node loses leadership or the webhook is changed. */
export class Delivery {
  readonly #node: NodeParts;
  readonly #name: string;
  readonly #setAt: number;
  readonly #send: Post;
  readonly #reads: ModuleReads;
  readonly #stop = new AbortController();

  constructor(node: NodeParts, name: string, setAt: number, send: Post = post) {
    this.#node = node;
    this.#send = send;
    this.#name = name;
    this.#setAt = setAt;
    const { replica, watchers, options } = node;
    const stateMachine = () => replica.stateMachine;
    const { platform } = options;
    this.#reads = new ModuleReads({ gate: replica.reads, watchers, platform, stateMachine });
  }

  /** Rejects after a cluster failure. */
  async run(): Promise<void> {
    const { watchers } = this.#node;
    const unwatch = watchers.watch(() => {
      if (this.#webhook === undefined) this.#stop.abort();
    });
    try {
      for (let webhook = this.#webhook; webhook; webhook = this.#webhook) await this.#step(webhook);
    } catch (thrown) {
      if (this.#webhook !== undefined) throw thrown;
    } finally {
      unwatch();
    }
  }

  /** The committed webhook, or undefined if this delivery must stop. */
  get #webhook(): Webhook | undefined {
    const { stopped, raft, stateMachine } = this.#node.replica;
    if (stopped || this.#stop.signal.aborted || raft.role !== 'leader') return undefined;
    if (!stateMachine.settings()['changeMs']) return undefined;
    const webhook = stateMachine.acting?.recordsIfAny(webhooks)?.committed(this.#name, 0);
    return webhook?.setAt === this.#setAt ? webhook : undefined;
  }

  async #step(webhook: Webhook): Promise<void> {
    const { platform, logger } = this.#node.options;
    const batch = await this.#next(webhook);
    // A new leader may have applied more meanwhile.
    if (this.#webhook?.turn !== webhook.turn) return;
    if (batch.events.length === 0 && batch.gap === undefined) {
      if (this.#hasPassedOthers(webhook)) await this.#report(webhook, batch.reached, null);
      return;
    }
    const error = await this.#send(
      webhook,
      this.#message(webhook, batch),
      platform,
      this.#stop.signal,
    );
    await this.#report(webhook, error === null ? batch.reached : webhook.after, error);
    if (error === null) return;
    const pauseMs = Math.min(FIRST_PAUSE_MS * 2 ** webhook.failures, MAX_PAUSE_MS);
    logger.warn('webhook failed', { webhook: this.#name, error, pauseMs });
    await this.#until<void>((resolve) => {
      const timer = platform.timers.after(pauseMs, resolve);
      return () => platform.timers.cancel(timer);
    });
  }

  /**
   * Whether there are changes to advance past. Otherwise reporting would write to an idle cluster.
   */
  #hasPassedOthers({ after }: Webhook): boolean {
    const records = this.#node.replica.stateMachine.acting!.recordsIfAny(changes)!;
    return after.includes('.') || records.committed(HEAD, 0)!.index > Number(after);
  }

  async #next({ after, tables }: Webhook): Promise<Batch> {
    try {
      return await this.#page(after, tables, QUIET_MS);
    } catch (thrown) {
      const { code, message } = reword(asQuorliteError(thrown));
      if (code !== 'INDEX_GONE') throw thrown;
      return { ...(await this.#page('0', tables, 0)), gap: message };
    }
  }

  async #page(after: string, tables: Webhook['tables'], waitMs: number): Promise<ChangePage> {
    const params = [after, tables && JSON.stringify(tables), waitMs];
    const timeoutMs = waitMs + POLL_MARGIN_MS;
    const read = { sql: CHANGES.name, params, consistency: 'linearizable', timeoutMs } as const;
    const rows = await this.#until<Parameters<typeof decodePage>[0]>((resolve, reject) =>
      this.#reads.run(read, (error, result) => (result ? resolve(result.rows) : reject(error))),
    );
    return decodePage(rows, tables);
  }

  #message({ after }: Webhook, { events, gap }: Batch): Message {
    const span = [this.#setAt, after, events[0]?.id, events.at(-1)?.id];
    const id = `msg_${crc32c(new TextEncoder().encode(this.#name))}_${span.join('_')}`;
    const body = changeJson({ webhook: this.#name, ...(gap && { gap }), events });
    // Full stops separate the signed fields, so the id must have none.
    return { id: id.replaceAll('.', '-'), body };
  }

  #report({ turn }: Webhook, reached: string, error: string | null): Promise<void> {
    const call = {
      op: 'call',
      code: TRIED.code,
      params: [this.#name, turn, reached, error],
    } as const;
    return this.#until((resolve, reject) => {
      this.#node.session.write(
        { operation: (out) => writeOperation(out, call), timeoutMs: POLL_MARGIN_MS },
        (outcome) => (outcome.ok ? resolve() : reject(outcome.error)),
      );
      return () => {};
    });
  }

  /** Awaits the operation that `begin` starts. If the delivery stops, cancels it and rejects. */
  async #until<T>(
    begin: (resolve: (value: T) => void, reject: (error: unknown) => void) => () => void,
  ): Promise<T> {
    const { signal } = this.#stop;
    signal.throwIfAborted();
    return new Promise((resolve, reject) => {
      const cancel = begin(resolve, reject);
      // One handler suffices, because only one operation is pending at a time.
      signal.onabort = () => {
        cancel();
        reject(signal.reason);
      };
    });
  }
}
