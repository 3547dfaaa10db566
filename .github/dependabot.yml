# See "Dependency updates" in docs/development/releases.md.
version: 2
updates:
  - package-ecosystem: npm
    directories: [/, /scripts/site, /scripts/api-docs, /test/runtimes]
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    versioning-strategy: increase
    groups:
      compatible:
        patterns: ['*']
        update-types: [minor, patch]
        # These can change the result of a log entry, so each gets its own request.
        exclude-patterns: ['@sqlite.org/sqlite-wasm', sql.js, re2js]
  - package-ecosystem: github-actions
    directory: /
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    groups:
      actions:
        patterns: ['*']
