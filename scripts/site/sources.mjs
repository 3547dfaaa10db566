/** Publishes the source files that the manual links to. They are plain HTML, because VitePress is slow for so many. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { FILES, ROOT } from './pages.mjs';

const SOURCE_URL = process.env.QUORLITE_SOURCE_URL;
const linked = new Set();

/** Returns the URL of a file or directory, as seen from `page`, and marks it for `writeSources`. */
export function linkToSource(page, path) {
  if (!FILES.includes(path) && childrenOf(path).length === 0) {
    throw new Error(`${page} links to ${path}, which git does not track. Add it, or fix the link.`);
  }
  if (SOURCE_URL) return `${SOURCE_URL.replace(/\/$/, '')}/${path}`;
  linked.add(path);
  return posix.relative(posix.dirname(page), pageOf(path));
}

/** Writes the linked files, and the linked directories with everything in them. */
export function writeSources(out) {
  // A listing adds its entries to the set while it is iterated.
  for (const path of linked) {
    const page = pageOf(path);
    mkdirSync(dirname(join(out, page)), { recursive: true });
    writeFileSync(
      join(out, page),
      `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${escapeHtml(path)} | Quorlite</title>
<link rel="icon" href="data:,">
<style>body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem; font: 1rem/1.5 system-ui } pre { font-size: 13px; white-space: pre-wrap }</style>
<a href="${posix.relative(posix.dirname(page), 'contents.html')}">Quorlite documentation</a>
<h1>${escapeHtml(path)}</h1>
${FILES.includes(path) ? contents(path) : listing(path)}
</html>
`,
    );
  }
}

/** Many static hosts do not serve names that start with a dot. */
function pageOf(path) {
  return `source/${path}.html`.replaceAll('/.', '/dot-');
}

function childrenOf(directory) {
  const below = FILES.filter((path) => path.startsWith(`${directory}/`));
  return [...new Set(below.map((path) => path.slice(directory.length + 1).split('/')[0]))];
}

function contents(path) {
  const bytes = readFileSync(join(ROOT, path));
  if (bytes.includes(0)) return `<p>A binary file of ${bytes.length} bytes.</p>`;
  return `<pre>${escapeHtml(bytes.toString())}</pre>`;
}

function listing(directory) {
  const items = childrenOf(directory).map((name) => {
    const url = linkToSource(pageOf(directory), `${directory}/${name}`);
    return `<li><a href="${encodeURI(url)}">${escapeHtml(name)}</a></li>`;
  });
  return `<ul>${items.join('\n')}</ul>`;
}

function escapeHtml(text) {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
}
