/** The faults or workloads that a flag names, or all of them without the flag. */
export function chosen<T extends { readonly name: string }>(
  all: readonly T[],
  names?: readonly string[],
): readonly T[] {
  const known = all.map(({ name }) => name);
  const unknown = names?.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`${unknown} is none of ${known.join(', ')}`);
  return all.filter(({ name }) => names?.includes(name) ?? true);
}
