function load() {
  try {
    return require('quorlite/libsql-local');
  } catch (error) {
    if (error.name !== 'SyntaxError' && error.code !== 'ERR_REQUIRE_ESM') throw error;
    // Jest's loader cannot require an ES module, so Node.js loads the driver outside the sandbox.
    const host = require('node:vm').runInThisContext('process');
    // The sandbox has a copy of the environment, which a setup file may have changed.
    for (const [name, value] of Object.entries(process.env))
      if (name.startsWith('QUORLITE_')) host.env[name] = value;
    return host.getBuiltinModule('node:module').createRequire(__filename)('quorlite/libsql-local');
  }
}

// A bundler returns the module's namespace, and a runtime returns its default export.
const driver = load();

module.exports = driver.default ?? driver;
