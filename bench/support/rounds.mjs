/** Summarizes alternating rounds of Quorlite and other systems. */
import { median } from './closed-loop.mjs';
import { record } from './record.mjs';

/**
 * Prints and records medians. A round is `{ SIDE: { LOAD: cost } }`, and one side is `quorlite`. A side's ratio is its
 * cost over Quorlite's in the same round, so above 1 Quorlite is better.
 */
export function reportRounds(name, rounds) {
  const loads = {};
  for (const load of Object.keys(rounds[0].quorlite)) {
    const sides = Object.keys(rounds[0]).filter((side) => load in rounds[0][side]);
    const cells = [];
    loads[load] = {};
    for (const side of sides) {
      const value = median(rounds.map((round) => round[side][load]));
      const ratio = median(rounds.map((round) => round[side][load] / round.quorlite[load]));
      loads[load][side] = { value, ratio };
      cells.push(`${side} ${Number(value.toPrecision(3))} (${ratio.toFixed(2)})`);
    }
    console.log(`${name}, ${load}: ${cells.join(', ')}`);
  }
  record(name, loads);
}
