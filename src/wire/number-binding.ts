/** The cluster setting `numberBinding`, as a node reports it in its status. */

/** The SQL type as which the D1 and Prisma adapters bind a JavaScript number without a fraction. */
export type NumberBinding = 'integer' | 'real';

/** Returns null until the replica has applied the first two log entries, which bootstrap the cluster. */
export function knownNumberBinding(
  index: number,
  settings: { readonly [name: string]: number },
): NumberBinding | null {
  if (index < 2) return null;
  return settings['numberBinding'] === 1 ? 'real' : 'integer';
}

/** A parameter that a driver with `convertsParams` binds as the setting says. To all other code it is a REAL. */
export interface WholeNumber {
  readonly $real: number;
  readonly followsBinding: true;
}

export function isWholeNumber(value: unknown): value is WholeNumber {
  return (value as Partial<WholeNumber> | null | undefined)?.followsBinding === true;
}
