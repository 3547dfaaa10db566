/**
 * Keeps the statements of a table rebuild together. After the DROP TABLE of a parent table, the parts of a script are held
 * until it is clear whether a rename follows. The parts from the drop to the rename are then sent as one batch.
 */
import { RebuildFinder, type TableChange, tableChangeAt } from '../../../sql/rebuilds.ts';
import { endOfStatement } from '../../../sql/statements.ts';
import { SETTINGS } from '../../../state-machine/settings/settings.ts';
import { badRequest, type QuorliteError } from '../../../util/error.ts';
import { PartBuffer } from './part-buffer.ts';
import type { ScriptPart } from './script-splitter.ts';

/** Sits between a script's splitter and its runner. */
export class RebuildBuffer {
  readonly #isParent: (table: string) => Promise<boolean>;
  #parts: ScriptPart[] = [];
  #finder = new RebuildFinder();
  #length = 0;

  /** `isParent` reports whether a foreign key refers to a table. It is called only when all earlier parts have run. */
  constructor(isParent: (table: string) => Promise<boolean>) {
    this.#isParent = isParent;
  }

  /** Takes the next part, and returns the parts that can run now. */
  async push(part: ScriptPart): Promise<ScriptPart[]> {
    const changes = changesIn(part);
    if (this.#parts.length === 0 && !(await this.#dropsParent(changes))) return [part];
    for (const change of changes) this.#finder.add(this.#parts.length, change);
    this.#parts.push(part);
    this.#length += part.text.length;
    // A longer rebuild could not be sent as one command.
    const waits = this.#finder.isWaiting && this.#length <= SETTINGS.entryBytes.max;
    return waits ? [] : this.flush();
  }

  flush(): ScriptPart[] {
    const ready: ScriptPart[] = [];
    for (let at = 0; at < this.#parts.length;) {
      const end = this.#finder.endOf(at) + 1;
      ready.push(end === at + 1 ? this.#parts[at]! : joined(this.#parts.slice(at, end)));
      at = end;
    }
    this.#parts = [];
    this.#finder = new RebuildFinder();
    this.#length = 0;
    return ready;
  }

  async #dropsParent(changes: readonly TableChange[]): Promise<boolean> {
    for (const { verb, table } of changes)
      if (verb === 'drop' && (await this.#isParent(table))) return true;
    return false;
  }
}

function changesIn({ kind, text }: ScriptPart): TableChange[] {
  const changes: TableChange[] = [];
  for (let from = 0; kind !== 'dot' && from < text.length;) {
    const change = tableChangeAt(text, from);
    if (change !== null) changes.push(change);
    from = kind === 'batch' ? endOfStatement(text, from) : text.length;
  }
  return changes;
}

function joined(parts: readonly ScriptPart[]): ScriptPart {
  const obstacle = parts.find(({ kind }) => kind === 'dot' || kind === 'refused');
  if (obstacle !== undefined)
    return { ...obstacle, kind: 'refused', error: obstacle.error ?? dotInRebuild() };
  const held = new PartBuffer();
  for (const part of parts) held.push(part);
  return held.join();
}

function dotInRebuild(): QuorliteError {
  return badRequest(
    'a dot command is not allowed between the DROP TABLE and the rename of a table rebuild; the table was not dropped',
    'move this line before DROP TABLE or after ALTER TABLE … RENAME',
  );
}
