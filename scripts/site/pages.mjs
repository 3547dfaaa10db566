/** Maps the repository's Markdown files to pages of the site, and derives the navigation from the index. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** Only files that git tracks are published, so that a local `.env` or key cannot reach the site. */
export const FILES = execFileSync('git', ['ls-files', '-z'], { cwd: ROOT, encoding: 'utf8' })
  .split('\0')
  .filter((path) => path !== '' && existsSync(join(ROOT, path)));

const INDEX = 'docs/README.md';
const RENAMED = new Map([
  ['scripts/site/home.md', 'index.md'],
  [INDEX, 'contents.md'],
]);

/** The path in the site of each document and image, by its path in the repository. */
export const PAGES = new Map(
  FILES.filter((path) => /^docs\/images\/|^(?!test\/).*\.md$/.test(path)).map((path) => {
    const page = path.startsWith('docs/') ? path.slice('docs/'.length) : `project/${path}`;
    return [path, RENAMED.get(path) ?? page.replace(/README\.md$/, 'index.md')];
  }),
);

const ADDED_LATER = new Set(['index', 'troubleshooting']);

/** Up to release 0.6, the features had no directories. Maps the address that a page had then to its relative one. */
export function movedPages() {
  const pages = new Set(PAGES.values());
  const moved = new Map();
  for (const page of pages) {
    const found = /^(guides|reference)\/(?!api\/)([\w-]+)\/([\w-]+)\.md$/.exec(page);
    if (found === null) continue;
    const [, section, feature, name] = found;
    if (pages.has(`${section}/${name}.md`) || ADDED_LATER.has(name)) continue;
    moved.set(`${section}/${name}.html`, `${feature}/${name}.html`);
  }
  return moved;
}

/**
 * One group for the pages of each section of docs/README.md, and one for each index that the section links to. A page is
 * listed in the first group that has it.
 */
export function sidebar() {
  const listed = new Set(['contents.md']);
  const itemsOf = (links) =>
    links.filter(({ page }) => !listed.has(page) && listed.add(page)).map(itemOf);
  const [, ...sections] = read(INDEX).split(/^## /m);
  const groups = sections.flatMap((section) => {
    const { pages = [], indexes = [] } = Object.groupBy(linksIn(section, INDEX), ({ path }) =>
      /^docs\/.*\/README\.md$/.test(path) ? 'indexes' : 'pages',
    );
    const own = pages.length > 0 ? [{ text: section.split('\n')[0], items: itemsOf(pages) }] : [];
    // The links outside an index's tables lead to the pages of other groups.
    const ofIndexes = indexes.map((index) => {
      const rows = read(index.path).match(/^\|.*/gm).join('\n');
      return { ...itemOf(index), items: itemsOf(linksIn(rows, index.path)) };
    });
    return [...own, ...ofIndexes];
  });
  return groups.map((group) => ({ ...group, collapsed: 'link' in group }));
}

function read(path) {
  return readFileSync(join(ROOT, path), 'utf8');
}

function linksIn(text, file) {
  return [...text.matchAll(/\[([^\]]+)\]\(([^)#]+)\)/g)].flatMap(([, label, target]) => {
    const path = posix.join(posix.dirname(file), target);
    return PAGES.has(path) ? [{ label, path, page: PAGES.get(path) }] : [];
  });
}

function itemOf({ label, page }) {
  const text = label.replace(/^./, (first) => first.toUpperCase()).replaceAll('`', '');
  return { text, link: `/${page}` };
}

/** GitHub's anchor for a heading, which the links in the manual use. */
export function slugify(heading) {
  return heading
    .toLowerCase()
    .replace(/[^\w\- ]/g, '')
    .replaceAll(' ', '-');
}
