/**
 * "Did you mean …?" suggestions for misspelt names. Errors in token grants and sharing rules contain them, and arise while
 * a log entry is applied. The choice of a suggestion is therefore replicated state, and a change needs a new feature level.
 */

/**
 * The candidate closest to `name`, ignoring case and separators; null if none is close enough.
 *
 * @example
 * nearest('data_dri', ['dataDir', 'listen']); // 'dataDir'
 */
export function nearest(name: string, candidates: Iterable<string>): string | null {
  const wanted = plain(name);
  let best: string | null = null;
  let bestDistance = Infinity;
  for (const candidate of candidates) {
    const distance = editDistance(wanted, plain(candidate));
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return bestDistance <= Math.max(2, Math.floor(wanted.length / 2)) ? best : null;
}

/** Returns the message suffix `; did you mean X?`, or '' if no candidate is close. */
export function didYouMean(name: string, candidates: Iterable<string>): string {
  const candidate = nearest(name, candidates);
  return candidate === null ? '' : `; did you mean ${candidate}?`;
}

/**
 * Optimal string alignment distance: insertions, deletions, replacements and swaps of neighbours, each 1
 * (Damerau 1964, restricted).
 */
function editDistance(a: string, b: string): number {
  const width = b.length + 1;
  const rows: number[][] = [Array.from({ length: width }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const same = a[i - 1] === b[j - 1];
      let distance = Math.min(
        rows[i - 1]![j]! + 1,
        row[j - 1]! + 1,
        rows[i - 1]![j - 1]! + (same ? 0 : 1),
      );
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]) {
        distance = Math.min(distance, rows[i - 2]![j - 2]! + 1);
      }
      row.push(distance);
    }
    rows.push(row);
  }
  return rows[a.length]![b.length]!;
}

function plain(name: string): string {
  return name.toLowerCase().replace(/[^a-z0-9]/g, '');
}
