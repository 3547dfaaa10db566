/** Divides a compiled write into its own instructions and those of each statement of the triggers that it can fire. */
import type { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { foldCase } from '../../sql/names.ts';

/** A constraint whose violation stops the statement. */
export interface Constraint {
  readonly kind: 'check' | 'notNull' | 'unique';
  /** Case-folded. For NOT NULL, it is `table.column`. */
  readonly name: string;
  /** Whether its conflict resolution is FAIL. */
  readonly fails: boolean;
}

export interface CompiledStep {
  /** Null for the write itself, and for the action of a foreign key. */
  readonly trigger: string | null;
  /** Its position in the trigger's body; -1 for the WHEN clause. */
  readonly position: number;
  readonly opcodes: string[];
  readonly constraints: Constraint[];
}

/** By extended result code. */
export const CONSTRAINT_KINDS: ReadonlyMap<unknown, Constraint['kind']> = new Map([
  [275, 'check'],
  [1299, 'notNull'],
  [1555, 'unique'],
  [2067, 'unique'],
  [2579, 'unique'],
]);
const OE_FAIL = 3;

/** The first step is the write itself. A trigger appears once for each conflict resolution that it inherits. */
export function compiledSteps(inspector: Inspector, sql: string): CompiledStep[] {
  const steps: CompiledStep[] = [];
  function begin(trigger: string | null, position: number): void {
    steps.push({ trigger, position, opcodes: [], constraints: [] });
  }
  inspector.each(`EXPLAIN ${sql}`, (at) => {
    const opcode = String(at.column(1));
    if (at.column(0) === 0) begin(/^-- TRIGGER (.*)/s.exec(`${at.column(5)}`)?.[1] ?? null, -1);
    const { trigger, position, opcodes, constraints } = steps.at(-1)!;
    const kind = opcode.startsWith('Halt') ? CONSTRAINT_KINDS.get(at.column(2)) : undefined;
    if (kind !== undefined && !checksGeneratedRowid(opcodes)) {
      const fails = at.column(3) === OE_FAIL;
      constraints.push({ kind, name: foldCase(`${at.column(5)}`), fails });
    }
    opcodes.push(opcode);
    if (opcode === 'Trace') begin(trigger, position + 1);
  });
  return steps;
}

/** SQLite checks a rowid that is given as the literal NULL, although it has just generated it. */
function checksGeneratedRowid(before: readonly string[]): boolean {
  const isOfRowid = before.at(-1) === 'NotExists';
  return isOfRowid && before.includes('NewRowid') && !before.includes('MustBeInt');
}
