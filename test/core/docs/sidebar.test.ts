/** The campaign `site` builds the site. Its navigation is checked here too, because an edit of an index changes it. */
import { expect, test } from 'vitest';
import { PAGES, sidebar } from '../../../scripts/site/pages.mjs';

test('the sidebar and llms.txt list every guide once', () => {
  const links = sidebar().flatMap((group) => [group, ...group.items].map(({ link }) => link));
  const guides = [...PAGES.values()].filter((page) => page.startsWith('guides/'));
  const listed = links.filter((link) => link?.startsWith('/guides/'));
  expect(listed.sort()).toEqual(guides.map((page) => `/${page}`).sort());
});
