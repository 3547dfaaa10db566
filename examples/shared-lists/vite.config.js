import { readFileSync } from 'node:fs';

/** Gives the service worker the names of the built files, which include Quorlite's worker and SQLite. */
const serviceWorker = {
  name: 'service-worker',
  enforce: 'post',
  generateBundle(_options, bundle) {
    const files = Object.keys(bundle).map((name) => (name === 'index.html' ? '/' : `/${name}`));
    const source = `const FILES = ${JSON.stringify(files.sort())};\n${readFileSync('service-worker.js', 'utf8')}`;
    this.emitFile({ type: 'asset', fileName: 'service-worker.js', source });
  },
};

export default ({ mode }) => ({
  plugins: [serviceWorker],
  build: { outDir: mode === 'worker' ? 'dist/worker' : 'dist/servers' },
  worker: { format: 'es' },
  // A linked copy of Quorlite must use this project's React.
  resolve: { dedupe: ['react'] },
});
