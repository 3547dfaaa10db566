/** Reduces a source map to the file and line of each position. Columns and names would make it four times larger. */
import { decode, encode } from '@jridgewell/sourcemap-codec';

export function lineMap(json) {
  const { version, sources, mappings } = JSON.parse(json);
  const lines = decode(mappings).map((segments) =>
    segments
      .filter(([, source, line], at) => {
        const previous = segments[at - 1];
        return source !== previous?.[1] || line !== previous?.[2];
      })
      .map((segment) => segment.slice(0, 4)),
  );
  return JSON.stringify({ version, sources, names: [], mappings: encode(lines) });
}
