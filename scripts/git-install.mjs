/**
 * Builds the package in the temporary clone of `npm install git+https://…`. It does nothing after
 * `npm ci` in your own clone, because `npm start`, `npm pack` and `npm test` build.
 *
 * This is the `postprepare` hook, which npm runs only in the project that it installs dependencies
 * for. With a `prepare` hook, npm would warn everyone who installs the tarball about an install script.
 */

// npm sets this variable while it installs the dependencies of a git dependency.
if (process.env._PACOTE_NO_PREPARE_) await import('./build.mjs');
