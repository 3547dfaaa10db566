/** Finds the files of npm packages, which the unbuilt sources use. */

export function packageFile(name: string): string {
  // Not imported by name, which would collide with the banner that the Node.js guide gives an ESM bundle.
  return process
    .getBuiltinModule('node:module')
    .createRequire(import.meta.url)
    .resolve(name);
}
