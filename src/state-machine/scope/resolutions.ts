/**
 * Finds the instructions with which a step resolves conflicts. `failing` is the same step, compiled with OR FAIL, where each
 * constraint that the clause governs has a `Halt`.
 */
import type { Trap } from '../../../wasm/sqlite/traps.ts';
import type { CompiledStep, Constraint, Listed } from './compiled-steps.ts';

export interface Resolution extends Trap {
  /** Equal in all compilations of the step that resolve this conflict in this way. */
  readonly name: string;
}

/** `OPFLAG_NCHANGE` and `OPFLAG_ISUPDATE`, which mark the deletions of a DELETE and an UPDATE. */
const ORDINARY_DELETION = 0x05;
const ON_ERROR = { ignore: 4, replace: 5 } as const;

/** IGNORE jumps where FAIL halts, and compiles to the same instructions otherwise. */
export function skips({ instructions }: CompiledStep, failing: CompiledStep): Resolution[] {
  if (instructions.length !== failing.instructions.length) return [];
  return governedBy(failing).flatMap(({ offset }) => {
    const at = instructions[offset]!;
    if (at.opcode !== 'Goto' && at.opcode !== 'IsNull') return [];
    return { at, when: at.opcode === 'Goto' ? 'reached' : 'null', name: `skip ${offset}` };
  });
}

/** The deletions of REPLACE. Only the `Delete` of a table's row has a name. */
export function deletions({ instructions }: CompiledStep): Resolution[] {
  return instructions
    .filter(({ opcode, p2, p4 }) => opcode === 'Delete' && p4 !== '' && !(p2 & ORDINARY_DELETION))
    .map((at, _, all) => ({ at, when: 'reached', name: `one of ${all.length} keys` }));
}

/** REPLACE computes a default after an additional `NotNull`. Each is named after its constraint. */
export function defaults(step: CompiledStep, failing: CompiledStep): Resolution[] {
  return governedBy(failing).flatMap((governed) => {
    const { kind, name } = governed;
    const own = step.constraints.find((one) => one.kind === kind && one.name === name);
    if (kind !== 'notNull' || own === undefined) return [];
    const added = nullTestsOf(step, own)[nullTestsOf(failing, governed).length];
    if (added === undefined) return [];
    return { at: step.instructions[step.instructions.indexOf(added) + 1]!, when: 'reached', name };
  });
}

/** A virtual table is passed the clause, and resolves conflicts itself. */
export function virtualWrites(step: CompiledStep, clause: keyof typeof ON_ERROR): Resolution[] {
  return step.instructions
    .filter(({ opcode, p5 }) => opcode === 'VUpdate' && p5 === ON_ERROR[clause])
    .map((at) => ({ at, when: 'conflict', name: 'virtual table' }));
}

export function governedBy({ constraints }: CompiledStep): Constraint[] {
  return constraints.filter(({ fails }) => fails);
}

function nullTestsOf({ instructions }: CompiledStep, { offset }: Constraint): Listed[] {
  const register = instructions[offset]!.p3;
  return instructions.filter(
    (at, i) => i < offset && at.opcode === 'NotNull' && at.p1 === register,
  );
}
