// A bundler returns the module's namespace, and a runtime returns its default export.
const driver = require('quorlite/better-sqlite3');

module.exports = driver.default ?? driver;
