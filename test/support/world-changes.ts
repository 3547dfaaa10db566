/** Random changes to pages and sections, for property tests of checkpoints. */
import * as fc from 'fast-check';
import type { World } from './conformance/snapshot-store.ts';

const page = (pages: number) =>
  fc.record({
    do: fc.constant('page' as const),
    page: fc.integer({ min: 1, max: pages + 3 }),
    fill: fc.nat(3),
  });
const resize = (pages: number) =>
  fc.record({
    do: fc.constant('resize' as const),
    pages: fc.integer({ min: pages - 3, max: pages + 3 }),
  });
const set = fc.record({
  do: fc.constant('set' as const),
  key: fc.integer({ min: 0, max: 12 }),
  value: fc.option(fc.string({ maxLength: 5 })),
});

/** Changes of a world of about `pages` pages. */
export function worldChanges(pages: number) {
  return fc.oneof(
    { weight: 8, arbitrary: page(pages) },
    { weight: 1, arbitrary: resize(pages) },
    { weight: 6, arbitrary: set },
  );
}

export type WorldChange = ReturnType<typeof worldChanges> extends fc.Arbitrary<infer T> ? T : never;

export function change(world: World, it: WorldChange): void {
  if (it.do === 'page') world.page(it.page, it.fill);
  else if (it.do === 'resize') world.resize(it.pages);
  else world.set('keys', `${it.key}`, it.value);
}
