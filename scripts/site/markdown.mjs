/** A markdown-it plugin that adapts Markdown written for GitHub to the site. */
import { posix } from 'node:path';
import { PAGES } from './pages.mjs';
import { linkToSource } from './sources.mjs';

const ORIGINS = new Map([...PAGES].map(([path, page]) => [page, path]));

export function fromGitHub(md) {
  md.core.ruler.push('repository-links', ({ tokens, env }) => {
    for (const token of tokens.flatMap(({ children }) => children ?? [])) {
      if (token.type === 'link_open') relink(token, 'href', env.relativePath);
      if (token.type === 'image') relink(token, 'src', env.relativePath);
      // Vue would evaluate double braces.
      if (token.type === 'code_inline') token.attrSet('v-pre', '');
    }
  });
  const { fence } = md.renderer.rules;
  md.renderer.rules.fence = (tokens, at, ...rest) =>
    tokens[at].info === 'mermaid'
      ? `<Diagram source="${encodeURIComponent(tokens[at].content)}" />`
      : fence(tokens, at, ...rest);
}

function relink(token, attribute, page) {
  const url = token.attrGet(attribute);
  if (/^(?:[a-z]+:|#)/.test(url)) return;
  const [target, anchor = ''] = url.split(/(?=#)/);
  const path = posix.join(posix.dirname(ORIGINS.get(page)), target).replace(/\/$/, '');
  if (PAGES.has(path)) {
    token.attrSet(attribute, `./${posix.relative(posix.dirname(page), PAGES.get(path))}${anchor}`);
  } else {
    token.attrSet(attribute, linkToSource(page, path));
    // With a target, VitePress's router leaves the link to the browser.
    token.attrSet('target', '_self');
  }
}
