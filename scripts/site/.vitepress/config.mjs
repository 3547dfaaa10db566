/** The configuration of VitePress. build.mjs copies the pages to `srcDir` first. */
import { fromGitHub } from '../markdown.mjs';
import { sidebar, slugify } from '../pages.mjs';
import { writeSources } from '../sources.mjs';

export default {
  title: 'Quorlite',
  description: 'A distributed SQL database for JavaScript',
  srcDir: 'dist/pages',
  outDir: 'dist/html',
  cacheDir: 'dist/cache',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  metaChunk: true,
  ignoreDeadLinks: 'localhostLinks',
  markdown: { anchor: { slugify }, attrs: { disable: true }, config: fromGitHub },
  themeConfig: {
    nav: [
      { text: 'Documentation', link: '/contents' },
      { text: 'Tutorial', link: '/guides/tutorial' },
      { text: 'API', link: '/reference/api/' },
      { text: 'Demo', link: '/demo' },
    ],
    sidebar: sidebar(),
    outline: [2, 3],
    search: { provider: 'local' },
  },
  vite: {
    // Otherwise esbuild reads the tsconfig.json of the root package.
    esbuild: { tsconfigRaw: '{}' },
    // The search index and Mermaid are large, but load on demand.
    build: { chunkSizeWarningLimit: 2500 },
  },
  buildEnd: ({ outDir }) => writeSources(outDir),
};
