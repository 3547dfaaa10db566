/** How a page's client goes on to work when its tab gets another one: its functions call the newest. */

/**
 * Returns an object shaped like `current()` whose methods delegate to the value of `current()` at
 * each call. The client thus survives a restart of the node.
 */
export function callNewest<T extends object>(current: () => T): T {
  const names = Object.keys(current()) as (keyof T)[];
  const members = names.map((name) => {
    const member = current()[name];
    if (typeof member !== 'function') return [name, callNewest(() => current()[name] as object)];
    return [
      name,
      (...args: unknown[]) => (current()[name] as (...args: unknown[]) => unknown)(...args),
    ];
  });
  return Object.fromEntries(members) as T;
}
