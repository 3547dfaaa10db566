/** Builds a tree from the output of `EXPLAIN QUERY PLAN`. */
import type { JsonValue } from '../../kit/values.ts';

export interface PlanStep {
  readonly id: number;
  readonly text: string;
  /** Whether the step is a full scan. */
  readonly scan: boolean;
  readonly steps: PlanStep[];
}

/** Rows are (id, parent, unused, detail). */
export function planTree(rows: readonly (readonly JsonValue[])[]): PlanStep[] {
  const roots: PlanStep[] = [];
  const known = new Map<unknown, PlanStep>();
  for (const [id, parent, , detail] of rows) {
    const text = String(detail);
    const step: PlanStep = {
      id: Number(id),
      text,
      scan: /^SCAN (?!CONSTANT)/.test(text),
      steps: [],
    };
    known.set(id, step);
    (known.get(parent)?.steps ?? roots).push(step);
  }
  return roots;
}
