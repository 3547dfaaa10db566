/** Decides which modules share a file. A runtime spends more time on resolving many small files than on parsing them. */

/** The modules that `entries` import, directly or indirectly. */
export function importsOf(entries, graph, { dynamic = false } = {}) {
  function direct(id) {
    const { importedIds = [], dynamicallyImportedIds = [] } = graph.getModuleInfo(id) ?? {};
    return dynamic ? [...importedIds, ...dynamicallyImportedIds] : importedIds;
  }
  const found = new Set(entries.flatMap(direct));
  for (const id of found) {
    for (const imported of direct(id)) found.add(imported);
  }
  return found;
}

/**
 * Returns rolldown's `codeSplitting`. `findSets` returns the modules of a node's start, followed by those of other
 * programs. Modules of the start share a file if the same programs need them, so no program loads more than its set.
 * Every set contains the imports of its modules, so the files have no cycles.
 */
export function chunksByProgram(findSets) {
  let sets;
  function name(id, graph) {
    sets ??= findSets(graph);
    return sets[0].has(id) ? sets.map((modules) => Number(modules.has(id))).join('') : null;
  }
  return { groups: [{ name }], includeDependenciesRecursively: false };
}
