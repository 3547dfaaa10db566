/** A set of integers as sorted, inclusive ranges. */

export type Ranges = [number, number][];

/** Searches from the end, because numbers arrive almost in order. Merges adjacent ranges. */
export function addTo(ranges: Ranges, number: number): void {
  let at = ranges.length;
  while (at > 0 && ranges[at - 1]![0] > number) at--;
  const before = ranges[at - 1];
  const after = ranges[at];
  if (before !== undefined && before[1] >= number) return;
  const joinsBefore = before !== undefined && before[1] === number - 1;
  const joinsAfter = after !== undefined && after[0] === number + 1;
  if (joinsBefore && joinsAfter) {
    before[1] = after[1];
    ranges.splice(at, 1);
  } else if (joinsBefore) before[1] = number;
  else if (joinsAfter) after[0] = number;
  else ranges.splice(at, 0, [number, number]);
}
