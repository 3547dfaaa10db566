/** Chart geometry: grid lines and SVG paths, in percent of the width and height. */

/** Round step sizes. */
const ROUND = [1, 2, 5, 10];

/** Returns up to three positive grid values, the last of which is at least `highest`. */
export function gridOf(highest: number, unit: 'count' | 'bytes' | 'ms'): number[] {
  if (highest <= 0) return [unit === 'bytes' ? 1024 : 1];
  // Use powers of 1024 for bytes: 512 KiB, not 500,000 bytes.
  const base = unit === 'bytes' ? 1024 ** Math.floor(Math.log2(highest) / 10) : 1;
  const least = highest / base / 3;
  const power = 10 ** Math.floor(Math.log10(least));
  const step = ROUND.find((one) => one * power >= least * (1 - 1e-9))! * power * base;
  const lines = Math.ceil(highest / step - 1e-9);
  return Array.from({ length: lines }, (_, i) => (i + 1) * step);
}

/** An SVG path through the values, with gaps at nulls. An isolated point is drawn as a dot. */
export function pathOf(
  times: readonly number[],
  values: readonly (number | null)[],
  range: { readonly from: number; readonly to: number; readonly top: number },
): string {
  const { from, to, top } = range;
  let path = '';
  let drawing = false;
  values.forEach((value, i) => {
    if (value === null) {
      drawing = false;
      return;
    }
    const x = (((times[i]! - from) / (to - from)) * 100).toFixed(2);
    const y = (100 - (value / top) * 100).toFixed(2);
    path += drawing ? `L${x} ${y}` : `M${x} ${y}h0`;
    drawing = true;
  });
  return path;
}
