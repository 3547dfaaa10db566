import { VitePWA } from 'vite-plugin-pwa';

export default {
  // The service worker caches the whole build, including Quorlite's worker and SQLite.
  plugins: [VitePWA({ manifest: false, workbox: { globPatterns: ['**/*.{html,js,wasm}'] } })],
};
