/** Names the holder of the write lock in the error of a write that has timed out. Only the leader's gate or a borrower knows it. */
import { amendError, type QuorliteError } from '../../util/error.ts';
import { isStep, runsSql } from '../../wire/operation.ts';
import type { NodeService, WriteRequest } from '../contract.ts';
import { reportedName } from '../in-database.ts';
import type { RunningStatement } from '../statements-contract.ts';

/** The error waits for half of this for a node that does not respond. A remote client allows for 250 ms. */
const LIST_TIMEOUT_MS = 200;

type Explained = (error: QuorliteError) => void;

export class LockTimeouts {
  readonly #core: NodeService;
  /** The errors that wait for the same list, because a whole queue may time out together. */
  #waiting: ((statements: readonly RunningStatement[]) => void)[] = [];

  constructor(core: NodeService) {
    this.#core = core;
  }

  explain({ code, database }: WriteRequest, error: QuorliteError, done: Explained): void {
    const machine = this.#core.inside?.replica.stateMachine;
    // An error with a hint has a known cause.
    if (!machine || error.hint || !(runsSql(code) || isStep(code))) {
      done(error);
      return;
    }
    const name = reportedName(machine, database);
    this.#waiting.push((statements) => {
      const holder = statements.find(
        (one) => one.waitingWriters !== undefined && one.database === name,
      );
      done(holder ? naming(holder, error) : error);
    });
    if (this.#waiting.length > 1) return;
    this.#core.statements({}, LIST_TIMEOUT_MS, (_, list) => {
      for (const explain of this.#waiting.splice(0)) explain(list?.statements ?? []);
    });
  }
}

/** The caller may not be allowed to see the holder's SQL or token. */
function naming({ kind, id, node, ageMs }: RunningStatement, error: QuorliteError): QuorliteError {
  const holder = `${kind} ${id} on node ${node}, which began ${ageMs} ms ago`;
  return amendError(error, {
    message: `${error.message} while the write lock was held by ${holder}`,
    hint: `keep transactions short; an admin sees the holder with quorlite statements, and stops it with quorlite statements cancel ${id}`,
  });
}
