/** SvelteKit, whose build writes the Worker's entry file. */
import { samples } from '../../../support/doc-samples.ts';
import { CURRENT, GUIDE, LISTEN, type Project, VISIT, WRANGLER_LISTEN } from '../project.ts';

export const project: Project = {
  dependencies: {
    '@sveltejs/adapter-cloudflare': '8.0.4',
    '@sveltejs/kit': '3.7.1',
    '@sveltejs/vite-plugin-svelte': '7.5.0',
    svelte: '5.66.0',
    vite: '8.4.6',
    wrangler: '4.180.0',
  },
  wrangler: {
    ...CURRENT,
    main: '.svelte-kit/cloudflare/_worker.js',
    assets: { binding: 'ASSETS', directory: '.svelte-kit/cloudflare' },
  },
  files: {
    ...samples(['src/hooks.server.js'], GUIDE),
    'vite.config.js': `import adapter from '@sveltejs/adapter-cloudflare';
      import { sveltekit } from '@sveltejs/kit/vite';
      export default { plugins: [sveltekit({ adapter: adapter() })] };`,
    'src/app.html': '<html><head>%sveltekit.head%</head><body>%sveltekit.body%</body></html>',
    'src/routes/visits/+server.js': `import { env } from 'cloudflare:workers';
      ${VISIT}
      export const POST = () => visit(env.DB);`,
    'src/routes/edition/+server.js': `export const prerender = true;
      export const GET = () => new Response('first edition');`,
  },
  edited: 'src/routes/edition/+server.js',
  dev: `vite dev ${LISTEN}`,
  build: 'vite build',
  preview: `wrangler dev ${WRANGLER_LISTEN}`,
  dryRun: 'wrangler deploy --dry-run',
};
