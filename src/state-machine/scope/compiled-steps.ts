/** Divides a compiled write into its own instructions and those of each statement of the triggers that it can fire. */
import type { Inspector } from '../../../wasm/sqlite/inspector.ts';
import type { Instruction, Program } from '../../../wasm/sqlite/traps.ts';
import { foldCase } from '../../sql/names.ts';

/** A constraint whose violation stops the statement. */
export interface Constraint {
  readonly kind: 'check' | 'notNull' | 'unique';
  /** Case-folded. For NOT NULL, it is `table.column`. */
  readonly name: string;
  /** Whether its conflict resolution is FAIL. */
  readonly fails: boolean;
  /** The position of its instruction in the step. */
  readonly offset: number;
}

export interface Listed extends Instruction {
  /** Both are read only where they matter. */
  readonly p4: string;
  readonly p5: number;
}

export interface CompiledStep {
  /** Null for the write itself, and for the action of a foreign key. */
  readonly trigger: string | null;
  /** Its position in the trigger's body; -1 for the WHEN clause. */
  readonly position: number;
  readonly instructions: Listed[];
  readonly constraints: Constraint[];
}

export interface Listing {
  readonly programs: Program[];
  /** The write itself, and all further steps. */
  readonly own: CompiledStep;
  readonly steps: CompiledStep[];
  /** Those steps by their statement. A trigger is compiled once for each conflict resolution that it inherits. */
  readonly versions: Map<string, CompiledStep[]>;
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

const HAS_NAME = /^(Init|Halt|HaltIfNull|Delete)$/;

export function listingOf(inspector: Inspector, sql: string): Listing {
  const programs: Program[] = [];
  const steps: CompiledStep[] = [];
  const versions = new Map<string, CompiledStep[]>();
  function begin(trigger: string | null, position: number): void {
    const step = { trigger, position, instructions: [], constraints: [] };
    const id = `${position} ${trigger}`;
    steps.push(step);
    if (trigger !== null) versions.set(id, [...(versions.get(id) ?? []), step]);
  }
  inspector.each(`EXPLAIN ${sql}`, (at) => {
    const integer = (column: number): number => Number(at.column(column));
    const [address, p1, p2, p3] = [integer(0), integer(2), integer(3), integer(4)];
    const opcode = String(at.column(1));
    const p4 = HAS_NAME.test(opcode) ? String(at.column(5) ?? '') : '';
    const p5 = opcode === 'VUpdate' ? integer(6) : 0;
    if (address === 0) {
      programs.push({ length: 0, calls: [], halt: 0 });
      begin(/^-- TRIGGER (.*)/s.exec(p4)?.[1] ?? null, -1);
    }
    const program = programs.at(-1)!;
    program.length++;
    if (opcode === 'Program') program.calls.push(address);
    if (opcode === 'Halt') program.halt = address;
    const { trigger, position, instructions, constraints } = steps.at(-1)!;
    const kind = opcode.startsWith('Halt') ? CONSTRAINT_KINDS.get(p1) : undefined;
    if (kind !== undefined && !(kind === 'unique' && cannotConflict(instructions))) {
      const offset = instructions.length;
      constraints.push({ kind, name: foldCase(p4), fails: p2 === OE_FAIL, offset });
    }
    instructions.push({ program: programs.length - 1, address, opcode, p1, p2, p3, p4, p5 });
    if (opcode === 'Trace') begin(trigger, position + 1);
  });
  return { programs, own: steps[0]!, steps: steps.slice(1), versions };
}

/**
 * SQLite checks a rowid that is given as the literal NULL, although it has just generated it. It also checks those that it
 * copies into an empty table. Any other new rowid passes a `MustBeInt`.
 */
function cannotConflict(before: readonly Listed[]): boolean {
  const isOfRowid = before.at(-1)?.opcode === 'NotExists';
  return isOfRowid && !before.some(({ opcode }) => opcode === 'MustBeInt');
}
