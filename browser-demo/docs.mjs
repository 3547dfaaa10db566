/** Renders the manual as static HTML beside the demo, so that a hosted demo needs no other site. */
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, posix, sep } from 'node:path';
import { Marked } from 'marked';

/** Writes `docs/` of the repository at `root` to `out/docs`. `sourceUrl` may be empty. */
export function buildDocs(root, out, sourceUrl) {
  cpSync(join(root, 'docs', 'images'), join(out, 'docs', 'images'), { recursive: true });
  for (const found of readdirSync(join(root, 'docs'), { recursive: true })) {
    if (!found.endsWith('.md')) continue;
    const path = `docs/${found.replaceAll(sep, '/')}`;
    const target = join(out, htmlName(path));
    mkdirSync(dirname(target), { recursive: true });
    writeFileSync(target, render(path, readFileSync(join(root, path), 'utf8'), sourceUrl));
  }
}

function htmlName(path) {
  return path.replace(/README\.md(?=#|$)/, 'index.md').replace(/\.md(?=#|$)/, '.html');
}

/** Returns null for a file outside the manual if the sources have no URL. */
function linkTarget(from, href, sourceUrl) {
  if (/^(?:[a-z]+:|#)/.test(href)) return href;
  const path = posix.join(posix.dirname(from), href);
  if (/^docs\/.*\.md(?:#|$)/.test(path)) return htmlName(href);
  return sourceUrl === '' ? null : sourceUrl + path;
}

function render(path, markdown, sourceUrl) {
  let title = '';
  const repeats = new Map();
  const renderer = {
    link({ href, tokens }) {
      const text = this.parser.parseInline(tokens);
      const target = linkTarget(path, href, sourceUrl);
      return target === null ? text : `<a href="${target.replaceAll('"', '%22')}">${text}</a>`;
    },
    // The manual's links use GitHub's anchors.
    heading({ tokens, depth: level }) {
      const html = this.parser.parseInline(tokens);
      const text = html.replace(/<[^>]*>/g, '');
      title ||= text;
      const slug = text
        .toLowerCase()
        .replace(/&#?\w+;|[^\w\- ]/g, '')
        .replaceAll(' ', '-');
      const count = repeats.get(slug) ?? 0;
      repeats.set(slug, count + 1);
      return `<h${level} id="${count === 0 ? slug : `${slug}-${count}`}">${html}</h${level}>\n`;
    },
  };
  const body = new Marked({ renderer }).parse(markdown);
  const top = posix.relative(posix.dirname(path), '.');
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="${top}/docs.css">
<nav><strong>Quorlite</strong> <a href="${top}/docs/index.html">Contents</a> <a href="${top}/index.html">Demo</a></nav>
<main>
${body}</main>
</html>
`;
}
