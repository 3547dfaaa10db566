/** Astro, whose adapter runs the application in workerd. */
import { samples } from '../../../support/doc-samples.ts';
import { CURRENT, GUIDE, LISTEN, type Project, VISIT } from '../project.ts';

export const project: Project = {
  dependencies: { '@astrojs/cloudflare': '14.4.4', astro: '7.5.8', wrangler: '4.180.0' },
  wrangler: { ...CURRENT, main: '@astrojs/cloudflare/entrypoints/server' },
  files: {
    ...samples(['src/middleware.js'], GUIDE),
    'astro.config.js': `import cloudflare from '@astrojs/cloudflare';
      export default { output: 'server', adapter: cloudflare({ imageService: 'passthrough', inspectorPort: false }) };`,
    'src/pages/visits.js': `import { env } from 'cloudflare:workers';
      ${VISIT}
      export const POST = () => visit(env.DB);`,
    'src/pages/edition.js': `export const prerender = true;
      export const GET = () => new Response('first edition');`,
  },
  edited: 'src/pages/edition.js',
  dev: `astro dev ${LISTEN}`,
  build: 'astro build',
  preview: `astro preview ${LISTEN}`,
  dryRun: 'wrangler deploy --dry-run',
};
