/**
 * Delays a bootstrap until the backup store is known to have no backups. Otherwise a cluster that has lost its disks would
 * serve an empty database. The store is read only when this node is about to bootstrap, so a joining node never depends on it.
 */
import type { QuorliteError } from '../../util/error.ts';
import type { Node } from '../node.ts';

/** Interval after which a refusal is checked again. */
const RECHECK_MS = 2000;

export class BackupCheck {
  /** The result of the last check, if it failed. */
  refusal: QuorliteError | null = null;
  /** The check in progress. It never rejects. */
  running: Promise<void> | null = null;
  readonly #node: Node;
  #hasPassed = false;
  #checkAt = Number.NEGATIVE_INFINITY;

  constructor(node: Node) {
    this.#node = node;
  }

  /** Whether this node may take part in a bootstrap. Starts a check if one is due. */
  passes(): boolean {
    const { backups } = this.#node;
    if (backups?.bootstrapRefusal === undefined) return true;
    if (backups.isReplaying && this.refusal !== null) return false;
    if (!this.#hasPassed && this.#node.now() >= this.#checkAt)
      this.running ??= backups
        .bootstrapRefusal()
        .then((found) => this.#finish(found))
        .catch((error) => this.#node.replica.fail(error));
    return this.#hasPassed;
  }

  #finish(refusal: QuorliteError | null): void {
    const { replica, options, joining, watchers, pristine } = this.#node;
    this.running = null;
    if (replica.stopped || !pristine) return;
    this.#checkAt = this.#node.now() + RECHECK_MS;
    // A restore needs the node to stay pristine.
    if (this.#node.backups!.isReplaying && this.refusal !== null) return;
    const isNew = refusal?.code !== this.refusal?.code;
    this.refusal = refusal;
    this.#hasPassed = refusal === null;
    if (refusal === null) {
      joining.step();
      return;
    }
    if (isNew)
      options.logger.error('not bootstrapping', { reason: refusal.message, hint: refusal.hint });
    if (joining.refusal !== null) replica.dismiss(refusal);
    watchers.changed();
  }
}
