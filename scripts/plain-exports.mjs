/**
 * A part of a bundle exports hundreds of its names under second ones, which mean nothing and do not compress. Here each is exported as
 * it is called in its part.
 */
import { basename } from 'node:path';

const EXPORTS = /export\{([^}]*)\};?$/;
const IMPORTS = /(import|export)\{([^}]*)\}from"\.\/([^"]+)"/g;

/** The minified `texts` of one build, by their paths, written anew. `outputs` is esbuild's account of them. */
export function withPlainExports(texts, outputs) {
  const ownNames = new Map();
  for (const [path, text] of texts) {
    const list = EXPORTS.exec(text)?.[1];
    // What an entry exports is asked for by name.
    if (list === undefined || outputs[path].entryPoint !== undefined) continue;
    ownNames.set(basename(path), new Map(pairsOf(list).map(([own, second]) => [second, own])));
  }
  return new Map([...texts].map(([path, text]) => [path, importing(exporting(path, text))]));

  function exporting(path, text) {
    const names = ownNames.get(basename(path));
    return names
      ? text.replace(EXPORTS, () => `export{${[...new Set(names.values())].sort()}}`)
      : text;
  }

  function importing(text) {
    return text.replace(IMPORTS, (whole, verb, list, part) => {
      const names = ownNames.get(part);
      if (names === undefined) return whole;
      const renamed = pairsOf(list).map(([second, here]) => `${names.get(second)} as ${here}`);
      return `${verb}{${renamed}}from"./${part}"`;
    });
  }
}

/** `a as b,c` gives `[a, b]` and `[c, c]`. */
function pairsOf(list) {
  return list.split(',').map((item) => {
    const [from, to = from] = item.split(' as ');
    return [from, to];
  });
}
