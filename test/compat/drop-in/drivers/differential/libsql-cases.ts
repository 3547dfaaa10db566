/** Written programs for `libsql`, `libsql/promise` and `@libsql/client`. Each line is one call. */
import { lines } from './cases.ts';
import type { LibsqlDriver, Program, Storage } from './harness.ts';

const TABLE = `CREATE TABLE t (a UNIQUE, b TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, NULL)`;

/** Each result is awaited, so that the calls suit both APIs of `libsql`. `$.p` prepares a statement. */
const DATABASE = {
  properties: lines`
    [$.a.memory, $.a.readonly, $.a.name, $.a.open, $.a.inTransaction, $.a instanceof m.default]
    [m.default.Authorization, new m.default.SqliteError('text', 'CODE', 1), $.a.maxWriteReplicationIndex()]
    await $.a.sync()
    await $.a.syncUntil(1)
    await Promise.all(['backup', 'serialize', 'unsafeMode'].map((name) => $.attempt(() => $.a[name]())))
    $.a.function('f', () => 1)
    await Promise.all(['foreign_keys', 'busy_timeout', 'recursive_triggers', 'trusted_schema', 'table_info(t)'].map((name) => $.a.pragma(name)))
    await $.a.pragma('user_version', { simple: true })
    await $.a.pragma(1)
    await $.a.pragma('user_version', 1)
    await new m.default($.name, { timeout: 250 }).pragma('busy_timeout')
    $.a.close()
    await $.a.exec('SELECT 1')
    await $.p('SELECT 1')
    $.a.close()`,
  opening: lines`
    new m.default()
    new m.default(file + '/missing/app.db')
    new m.default('file:' + file + '.other?mode=ro')
    new m.default('file:' + file + '?mode=wrong')
    new m.default($.name, { timeout: '1' })
    await new m.default('file:' + file + '.other').exec('CREATE TABLE u (a)')
    await new m.default('file:' + file + '.other?mode=ro').exec('INSERT INTO u VALUES (1)')
    await new m.default(file + '.other', { readonly: true, authToken: 'unused', encryptionKey: '' }).exec('INSERT INTO u VALUES (1)')
    void ([$.b, $.c] = [1, 2].map(() => new m.default('file::memory:?cache=shared')))
    [await $.b.exec("CREATE TABLE s (a); INSERT INTO s VALUES (vector32('[1]'))"), await (await $.c.prepare('SELECT vector_extract(a) a FROM s')).all()]
    await $.b.exec('DROP TABLE s')
    await $.a.exec("ATTACH '" + file + ".other' AS other")
    await $.all("SELECT a, vector_extract('[2]') b FROM other.u")`,
  rows: lines`
    void ($.s = await $.p("SELECT 1 a, 1.5 b, 'é' c, x'0102' d, x'' e, NULL f, 9007199254740993 g, 2 a"))
    [$.s.reader, $.s.get(), await $.s.all(), [...(await $.s.iterate())], (await $.p('SELECT 1')).run()]
    [$.s.raw().get(), await $.s.all(), (await $.s.all())[0][3].buffer]
    [$.s.safeIntegers().get(), await $.s.raw(false).all(), $.s.safeIntegers(false).get()]
    [await $.s.pluck().all(), $.s.get(), [...(await $.s.iterate())], await $.s.raw().all(), await $.s.pluck(false).all()]
    $.s.raw(1)
    (await $.p('SELECT a, b AS c, a + 1 FROM t')).columns()
    (await $.p('SELECT a FROM t WHERE 0')).get()
    [($.s = await $.p('DELETE FROM t WHERE a = 3')).reader, $.s.columns(), await $.attempt(() => $.s.raw()), $.s.get(), await $.s.all()]
    await $.all("INSERT INTO t VALUES (4, 'd'), (5, 'e') RETURNING a")
    [(await $.p('UPDATE t SET b = b')).run(), (await $.p('CREATE TABLE u (a)')).run()]
    [$.a.defaultSafeIntegers() === $.a, await $.all('SELECT a FROM t'), (await $.p('INSERT INTO u VALUES (1)')).run()]
    void ($.s = await $.p('WITH c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT ?) SELECT n FROM c'))
    [(await $.s.all(99)).length, (await $.s.all(100)).length, (await $.s.all(250)).at(-1)]
    [($.i = await $.s.iterate(2)).next(), $.i.next(), $.i.next()]`,
  parameters: lines`
    void ($.s = await $.p('SELECT quote(?) a'))
    await Promise.all([1, 1.5, -0, NaN, 'é', 2n, -(2n ** 63n), 2n ** 63n, null, undefined, Buffer.from('a'), new Uint8Array(0), new Float32Array([1]), new Uint16Array(1), new ArrayBuffer(1), new Date(0), {}].map((value) => $.attempt(() => $.s.get([value]).a)))
    $.s.get(null)
    [($.s = await $.p('SELECT quote(?) a, quote(?) b')).get(1), $.s.get(1, ($.blob = Buffer.from('a'))), void $.blob.fill(0), await $.s.all(3), $.s.get(), $.s.get(4, undefined)]
    [await $.all('SELECT ? a, ? b', 1, 2), await $.all('SELECT ? a, ? b', [1], [2]), await $.all('SELECT ? a, ? b', 1), await $.all('SELECT ? a', 1, 2)]
    [await $.all('SELECT :a a, @b b, $c c, :a d', { a: 1, b: 2, extra: 3 }), await $.all('SELECT :a a, :b b', [1, 2])]
    [await $.all('SELECT ?2 a, ?1 b', [1, 2]), await $.all('SELECT ?1 a', { 1: 5 }), await $.all('SELECT 1 a', {})]`,
  errors: lines`
    await $.p('SELECT missing')
    await $.p('SELEC')
    await $.p('SELECT 1; SELEC').then((statement) => statement.get())
    await $.p(5)
    await $.a.exec(5)
    [await $.a.exec(''), await $.a.exec(' ; -- nothing'), (await $.p('')).reader]
    await $.all('-- nothing')
    (await $.p('INSERT INTO t VALUES (1, 1)')).run()
    (await $.p('INSERT INTO t VALUES (1, 1) RETURNING a')).get()
    await $.all('SELECT abs(-9223372036854775807 - 1)')
    (await $.attempt(() => $.a.exec('SELEC'))) instanceof m.default.SqliteError
    await $.a.exec("INSERT INTO t VALUES (8, 'é'); SELECT missing; INSERT INTO t VALUES (9, 9)")
    await $.a.exec('CREATE TABLE c (a NOT NULL REFERENCES t (a)); INSERT INTO c VALUES (7)')
    await $.a.exec('INSERT INTO c VALUES (NULL)')
    await $.all('SELECT a FROM t')`,
  transactions: lines`
    void ($.s = await $.p('INSERT INTO t (a) VALUES (?)'), $.t = $.a.transaction((...values) => [values.map((value) => $.s.run(value).changes), $.a.inTransaction]))
    [await $.t(4, 5), await $.t.immediate(6), await $.t.exclusive.deferred(7), $.t.default === $.t, $.t.database === $.a]
    await $.t(8, 1)
    $.a.transaction(1)
    [await $.a.exec('BEGIN; DELETE FROM t'), $.a.inTransaction, await $.a.exec('ROLLBACK'), $.a.inTransaction]
    await $.a.exec('COMMIT')
    await $.all('SELECT a FROM t')
    void ($.b = new m.default($.name), await $.a.exec('BEGIN IMMEDIATE'))
    await $.b.exec('DELETE FROM t')
    await $.a.exec('COMMIT')`,
  math: lines`
    await $.all("SELECT quote(ceil(column1)) a, quote(ceiling(column1)) b, quote(floor(column1)) c FROM (VALUES (1.5), (-0.5), (2.0), (9007199254740993), ('2.5 m'), ('x'), (x'37'), (NULL))")
    await $.all("SELECT log(column1) a, typeof(log(column1)) b FROM (VALUES (1), (100), (0.5), ('100'), (NULL))")
    await $.all('SELECT log(0)')
    await $.all('SELECT log(-1)')
    await $.a.exec('CREATE INDEX i ON t (floor(a / 2.0)); INSERT INTO t (a) VALUES (4)')
    await $.all("SELECT a FROM t WHERE floor(a / 2.0) = 1 AND b REGEXP '^[a-c]'")`,
  authorizer: lines`
    await $.a.exec('CREATE TABLE u (a); CREATE TABLE v (a)')
    $.a.authorizer({ t: 2 })
    $.a.authorizer({ t: m.default.Authorization.ALLOW, u: m.default.Authorization.DENY })
    await $.all('SELECT a FROM t')
    await $.a.exec('INSERT INTO t VALUES (4, 4)')
    await $.all('SELECT a FROM u')
    await $.a.exec('DELETE FROM v')
    await $.a.exec('BEGIN')
    await $.a.exec('CREATE INDEX i ON t (b)')
    await $.a.pragma('user_version')`,
  vectors: lines`
    await $.a.exec("CREATE TABLE v (id INTEGER PRIMARY KEY, e F32_BLOB(2)); CREATE INDEX v_e ON v (libsql_vector_idx(e)); INSERT INTO v VALUES (1, vector32('[1, 0]')), (2, vector('[0, 1]'))")
    (await $.p('INSERT INTO v VALUES (3, ?)')).run([new Float32Array([1, 1])]).changes
    await $.all("SELECT e, vector_extract(e) text, round(vector_distance_cos(e, '[1, 2]'), 5) cos, round(vector_distance_l2(e, '[1, 2]'), 5) l2 FROM v")
    await $.all("SELECT id FROM vector_top_k('v_e', vector32(?), 2)", '[0.1, 5]')
    (await $.attempt(() => $.a.exec("INSERT INTO v VALUES (4, vector32('[1, 2, 3]'))"))).message.match(/dimensions are different: 3 != 2/)?.[0]
    (await $.attempt(() => $.a.exec('CREATE INDEX t_b ON t (libsql_vector_idx(b))')))?.code
    await $.a.exec('DELETE FROM v WHERE id = 2')
    await $.all("SELECT id FROM vector_top_k('v_e', '[0.1, 5]', 1)")`,
};

/** `$.show` makes the hidden members of a result visible. */
const CLIENT = {
  execute: lines`
    $.show(await $.a.execute("SELECT a, b, x'01' c, 1.5 d, 2 a FROM t"))
    $.show(await $.a.execute({ sql: 'INSERT INTO t VALUES (?, ?)', args: [4, 'd'] }))
    $.show(await $.a.execute({ sql: 'UPDATE t SET b = :b WHERE a > $a RETURNING *', args: { ':b': 'x', a: 2 } }))
    $.show(await $.a.execute({ sql: 'SELECT ?, ?, ?, ?, ?, ?', args: [true, new Date(5), new ArrayBuffer(2), new Uint8Array([1, 2, 3]).subarray(1), 5n, null] }))
    await $.a.execute('SELECT 9007199254740993')
    $.show(await m.createClient({ url: ':memory:', intMode: 'bigint' }).execute('SELECT 9007199254740993'))
    await $.a.execute('INSERT INTO t VALUES (1, 1)')
    await $.a.execute('SELECT missing')
    await $.a.execute({ sql: 'SELECT ?', args: [{}] })
    await $.a.executeMultiple('BEGIN; DELETE FROM t; SELEC')
    $.show(await $.a.execute('SELECT count(*) FROM t'))
    await $.a.sync()
    m.createClient({ url: 'file:' + file + '/missing/app.db' })
    [$.a.close(), $.a.closed, await $.attempt(() => $.a.execute('SELECT 1'))]`,
  batches: lines`
    (await $.a.batch(['INSERT INTO t (a) VALUES (4)', { sql: 'SELECT count(*) FROM t WHERE a > ?', args: [1] }], 'write')).map($.show)
    await $.a.batch(['INSERT INTO t (a) VALUES (5)', 'INSERT INTO t (a) VALUES (1)'])
    (await $.a.batch(['SELECT a FROM t'], 'read')).map($.show)
    (await $.a.migrate(['CREATE TABLE c (a REFERENCES t (a))', 'INSERT INTO c VALUES (9)'])).map($.show)
    await $.a.execute('INSERT INTO c VALUES (10)')`,
  transactions: lines`
    void ($.t = await $.a.transaction('write'))
    [$.show(await $.t.execute('INSERT INTO t (a) VALUES (4)')), await $.attempt(() => $.t.execute('INSERT INTO t (a) VALUES (4)')), $.t.closed]
    await $.a.execute('SELECT count(*) FROM t').then($.show, ({ code }) => code)
    await $.a.execute('DELETE FROM t').then($.show, ({ code }) => code)
    [await $.t.commit(), $.t.closed, await $.attempt(() => $.t.execute('SELECT 1'))]
    await $.a.execute('SELECT a FROM t').then($.show, ({ code }) => code)`,
  rollbacks: lines`
    void ($.t = await $.a.transaction('deferred'))
    [await $.t.executeMultiple('DELETE FROM t; CREATE TABLE u (a)'), await $.t.rollback(), $.t.closed]
    await $.a.execute('SELECT a FROM t').then($.show, ({ code }) => code)`,
};

export function libsqlPrologue(driver: LibsqlDriver, storage: Storage): string[] {
  const common = [
    `void ($.name = ${storage === 'file' ? 'file' : "':memory:'"})`,
    'void ($.attempt = async (call) => { try { return await call(); } catch (error) { return error; } })',
  ];
  if (driver.startsWith('libsql-client'))
    return [
      ...common,
      "void ($.a = m.createClient({ url: 'file:' + $.name }), $.close = () => $.a.close())",
      'void ($.show = (result) => [{ ...result }, result.rows.map((row) => Array.from(row))])',
      `await $.a.executeMultiple("PRAGMA journal_mode = WAL; ${TABLE}")`,
    ];
  return [
    ...common,
    'void ($.a = new m.default($.name), $.close = () => $.a.close())',
    'void ($.p = async (sql) => $.a.prepare(sql), $.all = async (sql, ...args) => (await $.p(sql)).all(...args))',
    `await $.a.exec("PRAGMA journal_mode = WAL; ${TABLE}")`,
  ];
}

export function libsqlPrograms(driver: LibsqlDriver, storage: Storage): Program[] {
  const cases = driver.startsWith('libsql-client') ? CLIENT : DATABASE;
  return Object.entries(cases).map(([name, calls]) => ({
    name: `${driver}: ${name} (${storage})`,
    driver,
    calls: [...libsqlPrologue(driver, storage), ...calls],
  }));
}
