/** Nuxt, which gets its bindings from `getPlatformProxy`. */
import { samples } from '../../../support/doc-samples.ts';
import { CURRENT, GUIDE, LISTEN, type Project, VISIT, WRANGLER_LISTEN } from '../project.ts';

export const project: Project = {
  dependencies: { nuxt: '4.8.0', wrangler: '4.180.0' },
  wrangler: CURRENT,
  files: {
    ...samples(['server/middleware/0.database.js'], GUIDE),
    'nuxt.config.js': `export default {
      compatibilityDate: '2026-11-01',
      devtools: { enabled: false },
      telemetry: false,
      nitro: { preset: 'cloudflare_module', cloudflare: { deployConfig: true, nodeCompat: true }, prerender: { routes: ['/edition'] } },
    };`,
    'app/app.vue': '<template><p>Home</p></template>',
    'server/routes/visits.post.js': `${VISIT}
      export default defineEventHandler((event) => visit(event.context.cloudflare.env.DB));`,
    'server/routes/edition.js': "export default defineEventHandler(() => 'first edition');",
  },
  edited: 'server/routes/edition.js',
  dev: `nuxt dev ${LISTEN}`,
  build: 'nuxt build',
  preview: `wrangler dev ${WRANGLER_LISTEN}`,
  dryRun: 'wrangler deploy --dry-run',
};
