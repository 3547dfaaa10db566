/** Version of this package; `npm run release` sets it. */
export const VERSION = '0.8.0';
