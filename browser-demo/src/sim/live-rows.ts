/** The demo's live query: where it runs, and when it moves to another node. */
import { Differences } from '../../../src/client/live/differences.ts';
import type { NodeService, QueryResult } from '../../../src/node/contract.ts';
import type { VirtualWorld } from '../../../src/runtime/virtual/contract.ts';
import { badRequest } from '../../../src/wire/error.ts';
import { LIVE } from '../../../src/wire/live.ts';
import { PARAMS_NONE } from '../../../src/wire/value.ts';
import type { Member } from './member.ts';
import { LIVE_SQL, type LiveRowView, type LiveView } from './protocol.ts';
import { valueText } from './statements.ts';

const WAIT_MS = 2000;
const AGAIN_MS = 500;

/** A follower outside the nodes. */
export class LiveRows {
  view: LiveView;
  readonly #world: VirtualWorld;
  readonly #members: readonly Member[];
  readonly #differences = new Differences(['token'], badRequest);
  /** Whose answer is awaited. */
  #asked: { readonly member: Member; readonly service: NodeService } | null = null;
  #notBefore = 0;
  /** The node to try first. */
  #next: number;

  constructor(world: VirtualWorld, members: readonly Member[], node: number) {
    this.view = { node, index: 0, rows: [], error: '' };
    this.#world = world;
    this.#members = members;
    this.#next = node;
  }

  /** Asks for news, unless a node that runs is being asked. */
  look(): void {
    const asked = this.#asked;
    if (asked?.member.serving && asked.member.service === asked.service) return;
    if (this.#world.nowMs < this.#notBefore) return;
    const serving = this.#members.filter((member) => member.serving);
    const member = serving.find(({ id }) => id >= this.#next) ?? serving[0];
    if (member) this.#ask(member);
    else this.view = { ...this.view, error: 'no node is running' };
  }

  #ask(member: Member): void {
    const asked = { member, service: member.service! };
    this.#asked = asked;
    this.#next = member.id;
    const params = [LIVE_SQL, Uint8Array.of(PARAMS_NONE), this.#differences.version, WAIT_MS];
    const fresh = { consistency: { maxLagMs: WAIT_MS }, minIndex: this.view.index };
    asked.service.query(
      { sql: LIVE, call: true, params, ...fresh, timeoutMs: 2 * WAIT_MS },
      (error, answer) => {
        if (this.#asked !== asked) return;
        this.#asked = null;
        if (answer)
          this.view = {
            node: member.id,
            index: answer.index,
            rows: this.#rowsAfter(answer),
            error: '',
          };
        else {
          this.view = { ...this.view, error: `n${member.id}: ${error!.message}` };
          this.#notBefore = this.#world.nowMs + AGAIN_MS;
          if (error!.retryable) this.#next++;
        }
      },
    );
  }

  #rowsAfter(answer: QueryResult): readonly LiveRowView[] {
    const steps = this.#differences.take(answer);
    let step = steps.next();
    while (!step.done) step = steps.next();
    if (step.value === null) return this.view.rows;
    const { rows, from, added } = step.value;
    const at = this.#world.nowMs;
    return rows.map(
      (row, i) =>
        this.view.rows[from[i]!] ?? {
          values: row.map(valueText),
          how: added.includes(i) ? 'added' : 'changed',
          at,
        },
    );
  }
}
