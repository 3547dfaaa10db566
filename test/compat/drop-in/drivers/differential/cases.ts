/** Written programs for the parts of each API that the generator does not reach. Each line is one call. */
import { type Driver, opener, type Program, type Storage } from './harness.ts';

export function lines(strings: TemplateStringsArray): string[] {
  return strings.raw[0]!.trim().split(/\n\s*/);
}

const COMMON = {
  rows: lines`
    $.a.prepare('SELECT 1 a, 2 b, 3 a, 4 "5", 5 "", 6 "x""}), \\"').get()
    $.a.prepare('SELECT 1 "constructor", 2 "toString"').all().map(Object.entries)
    $.a.prepare("SELECT 'a' || char(0) || 'b' AS a, CAST(x'ff41' AS TEXT) AS b, x'' AS c").get()
    $.a.prepare('SELECT a FROM t WHERE 0').get()
    $.a.prepare("INSERT INTO t VALUES (4, 'd'), (5, 'e') RETURNING a").get()
    $.a.prepare('UPDATE t SET b = b RETURNING a').run()
    void ($.s = $.a.prepare('SELECT * FROM t'))
    [$.s.get(), void $.a.exec('ALTER TABLE t ADD c DEFAULT 7'), $.s.get()]
    $.a.prepare('SELECT ? AS a, typeof(?) AS b').get(-0, -0)
    $.a.prepare('SELECT ? AS a').get(Buffer.alloc(70000, 1)).a.length`,
  scripts: lines`
    $.a.prepare('')
    $.a.prepare('-- nothing')
    $.a.prepare(5)
    $.a.prepare('SELECT 1 a; SELECT 2 a').all()
    $.a.prepare(' SELECT 1 a ;; -- one\n /* two').all()
    $.a.prepare('SELECT é FROM t')
    void $.a.exec(5)
    void $.a.exec('')
    void $.a.exec(' ; -- nothing')
    void $.a.exec("INSERT INTO t VALUES (8, 'é'); SELECT missing; INSERT INTO t VALUES (9, 9)")
    void $.a.exec('VACUUM; BEGIN; VACUUM')
    $.a.prepare('SELECT a FROM t').all()`,
  defaults: lines`
    ['foreign_keys', 'busy_timeout', 'recursive_triggers', 'trusted_schema'].map((name) => $.a.prepare('PRAGMA ' + name).get())
    $.a.prepare('SELECT "text" AS a').get()
    void $.a.exec('CREATE TABLE u (a CHECK (a != "text"))')
    void $.a.exec('PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = sql')
    $.a.prepare('SELECT ? a, typeof(?) b').get(-0, -0)
    $.a.prepare('SELECT typeof(?) a, typeof(?) b, ? || ? c').get(1, 1n, 2, 2 ** 53)`,
  functions: lines`
    [1, 1.5, NaN, 'é', 2n, true, undefined, 2n ** 63n, {}, Promise.resolve(), Buffer.from('a'), new ArrayBuffer(1)].map((value) => { $.a.function('f', () => value); return $.attempt(() => $.a.prepare('SELECT quote(f()) a').get()); })
    void $.a.function('args', { varargs: true }, (...args) => { $.args = args; })
    [$.a.prepare("SELECT args(1, 1.5, 'é', x'01', NULL) a").get(), $.args]
    [$.a.prepare('SELECT args(9007199254740993) a').get(), $.args]
    $.a.prepare('SELECT f(1)')
    $.a.function('f', { varargs: 1 }, () => 1)
    $.a.function('f')
    $.a.function(1, () => 1)
    void $.a.function('throws', () => { throw $.thrown; })
    [new RangeError('mine'), 'text', null, undefined].map((thrown) => { $.thrown = thrown; try { $.a.prepare('SELECT throws()').get(); } catch (error) { return error === thrown; } })
    void $.a.function('nested', () => $.a.prepare('SELECT max(a) a FROM t').get().a)
    $.a.prepare('SELECT nested() a FROM t').all()
    void $.a.function('deep', function deep() { return deep() + 1; })
    $.attempt(() => $.a.prepare('SELECT deep()').get()).name
    $.a.prepare('SELECT count(*) a FROM t').get()`,
  aggregates: lines`
    $.a.aggregate('g', { start: 0 })
    $.a.aggregate('g', { start: 0, step() {}, inverse: 1 })
    void $.a.aggregate('total2', { start: 0, step: (sum, a) => sum + a, inverse: (sum, a) => sum - a })
    $.a.prepare('SELECT total2(a) a FROM t WHERE 0').get()
    $.a.prepare('SELECT total2(a) a, total2(-a) b FROM t GROUP BY a % 2').all()
    $.a.prepare('SELECT total2(a) OVER (ORDER BY a ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING) a FROM t').all()
    $.a.prepare('SELECT total2(a) OVER (ORDER BY a) a FROM t').get()
    void $.a.aggregate('quiet', { start: 5, step(sum, a) {} })
    $.a.prepare('SELECT quiet(a) a FROM t').get()
    $.a.prepare('SELECT quiet(a) OVER () FROM t')
    ['start', 'step', 'inverse', 'result'].map((name) => { $.a.aggregate(name, { start: 0, step: (a, b) => 1, inverse: (a, b) => 1, [name]: (a, b) => { throw new URIError(name); } }); return $.attempt(() => $.a.prepare('SELECT ' + name + '(a) OVER (ROWS 1 PRECEDING) FROM t').all()); })
    $.a.prepare('SELECT missing')`,
  'foreign keys': lines`
    void $.a.exec('PRAGMA foreign_keys = ON; CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (p REFERENCES p); INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1)')
    void $.a.exec('BEGIN; PRAGMA defer_foreign_keys = ON; CREATE TABLE n (id INTEGER PRIMARY KEY); INSERT INTO n SELECT * FROM p; DROP TABLE p; ALTER TABLE n RENAME TO p; PRAGMA defer_foreign_keys = OFF; COMMIT')
    void $.a.exec('DROP TABLE c; CREATE TABLE c (p REFERENCES p ON DELETE CASCADE); INSERT INTO c VALUES (1), (2)')
    void $.a.exec("CREATE TRIGGER keeps BEFORE DELETE ON c WHEN old.p = 2 BEGIN SELECT RAISE(FAIL, 'kept'); END")
    void $.a.exec('DELETE FROM p')
    $.a.prepare('SELECT * FROM p UNION ALL SELECT * FROM c').all()`,
  'a negative count of deferred violations': lines`
    void $.a.exec('PRAGMA foreign_keys = OFF; CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (p REFERENCES p DEFERRABLE INITIALLY DEFERRED); INSERT INTO p VALUES (1); INSERT INTO c VALUES (1), (2), (2)')
    void $.a.exec('PRAGMA foreign_keys = ON; BEGIN; UPDATE p SET id = 3; INSERT INTO p VALUES (2); COMMIT')
    [void $.a.exec('ROLLBACK'), $.a.prepare('SELECT * FROM p').all()]`,
  'counters after a full-text write': lines`
    void $.a.exec("CREATE VIRTUAL TABLE f USING fts5 (v); BEGIN; INSERT INTO f VALUES ('x'); SAVEPOINT s; DELETE FROM t WHERE a = 9")
    void $.a.exec('INSERT INTO t VALUES (4, NULL), (5, changes()); COMMIT')
    $.a.prepare('SELECT * FROM t').all()`,
  'modules and limits of a memory database': lines`
    void ($.b = $.open(':memory:'), $.all = (sql, ...values) => $.b.prepare(sql).all(...values))
    void $.b.exec("CREATE VIRTUAL TABLE f USING fts4 (v); INSERT INTO f VALUES ('grey heron'), ('grey tit'), ('blue tit')")
    ['grey -tit', 'grey NOT tit', '(blue OR grey) tit'].map((query) => $.all('SELECT v, offsets(f) a FROM f WHERE f MATCH ?', query))
    $.b.exec('CREATE VIRTUAL TABLE g USING geopoly') && $.all("SELECT geopoly_area('[[0,0],[2,0],[2,2],[0,0]]') a")
    void $.b.exec("CREATE TABLE k (v TEXT COLLATE NOCASE UNIQUE); INSERT INTO k VALUES ('ab'), (x'6162'), ('b')")
    [$.all("SELECT x'6162' LIKE 'a%' a, x'6162' GLOB 'a*' b, 'a' LIKE x'61' c"), $.all('SELECT v FROM k WHERE v LIKE ?', 'a%')]
    $.all('EXPLAIN QUERY PLAN SELECT v FROM k WHERE v LIKE ?', 'a%').map(({ detail }) => detail)
    [500, 501].map((terms) => $.attempt(() => $.all(Array(terms).fill('SELECT 1').join(' UNION ALL ')).length))
    [999, 1001].map((depth) => $.attempt(() => $.all('SELECT ' + Array(depth).fill('1').join(' + ') + ' a')))
    $.all('SELECT * FROM pragma_encoding, pragma_page_size, pragma_journal_mode, pragma_database_list')`,
  locks: lines`
    void ($.b = $.open($.name))
    void $.a.exec('BEGIN IMMEDIATE; DELETE FROM t')
    $.b.prepare('SELECT count(*) a FROM t').get()
    void $.b.exec('INSERT INTO t VALUES (7, 7)')
    void $.a.close(true)
    $.b.prepare('SELECT count(*) a FROM t').get()
    void $.b.close(true)`,
};

const TRANSACTIONS = lines`
  $.a.transaction(1)
  void ($.f = $.a.transaction(function (a) { $.a.prepare('INSERT INTO t (a) VALUES (?)').run(a); return [this, $.a.inTransaction]; }))
  [$.f.call('self', 4), $.f.immediate.exclusive.default === $.f, $.f.deferred.database === $.a, Object.keys($.f)]
  $.f.call(null, 4)
  $.a.transaction(() => [$.attempt(() => $.f(4)), $.f.call(null, 5)])()
  await $.a.transaction(async () => $.f.call(null, 6))()
  $.a.transaction(() => { $.f(7); const rejected = Promise.reject(1); rejected.catch(() => {}); return rejected; })() && 1
  $.a.transaction(() => $.a.exec('COMMIT'))()
  [$.a.inTransaction, $.a.prepare('SELECT a FROM t').all()]`;

/** `better-sqlite3` refuses every write beside an iterator. */
const DROPS_BESIDE_ITERATORS = lines`
  void $.a.exec('CREATE TABLE u (a, b, c, d, e); INSERT INTO u VALUES (1, 2, 3, 4, 5)')
  void ($.drops = (sql) => { for (const { name } of $.a.prepare(sql).iterate()) $.a.exec('ALTER TABLE u DROP COLUMN ' + name); })
  $.drops("SELECT b name FROM t WHERE b IS NOT NULL")
  $.drops("SELECT name FROM pragma_table_info('u') WHERE name = 'c'")
  $.drops("SELECT 'd' name FROM sqlite_schema WHERE name = 'u'")
  $.a.prepare('SELECT * FROM u').all()`;

const BETTER_SQLITE3 = {
  transactions: TRANSACTIONS,
  opening: lines`
    [m.default(':memory:'), new m.default(), new m.default(' :memory: ') instanceof m.default, $.a]
    [m.default.name, $.a.constructor === m.default, new (class extends m.default { x = 1; })().x]
    new Proxy($.a, {}).prepare('SELECT 1 a').get()
    [{ readOnly: true }, { memory: true }, { readonly: true }, { timeout: -1 }, { timeout: 2 ** 31 }, { verbose: 1 }, { fileMustExist: 1 }, 1].map((options) => $.attempt(() => new m.default('', options)))
    new m.default(file + '/missing/x.db')
    new m.default(file + '.missing', { fileMustExist: true })
    new m.default(file + '.missing', { readonly: true })
    new m.default($.name, { readonly: true }).exec('DELETE FROM t')
    new m.default(':memory:').pragma('busy_timeout')
    [new m.default.SqliteError('a', 'B'), $.attempt(() => $.a.exec('x')) instanceof m.default.SqliteError]
    [void ($.s = $.a.prepare('SELECT 1')), $.a.close(), $.a.close().open]
    [() => $.s.get(), () => $.s.raw().toString(), () => $.a.exec(''), () => $.a.pragma('x'), () => $.a.serialize(), () => $.a.transaction(() => {})].map($.attempt)`,
  statements: lines`
    void ($.blob = Buffer.alloc(40, 1), $.s = $.a.prepare('SELECT ? a, @b b').bind($.blob, { b: "é'".repeat(20) }), $.blob.fill(2))
    [$.s.get(), $.s.toString(), $.attempt(() => $.s.get(1)), $.attempt(() => $.s.bind())]
    [[[1], { b: 2 }], [{ b: 2 }, [], 1], [1, {}, {}], [1, new Map()], [1], [[[1]], { b: 1 }], [1, Object.create(null)]].map((args) => $.attempt(() => $.a.prepare('SELECT ? a, @b b').get(...args)))
    $.a.prepare('SELECT t.a, u.a, u.b, 1 c FROM t, t u').expand().get()
    $.a.prepare('SELECT a, b FROM t').pluck().raw(false).expand(false).all()
    [() => $.a.prepare('DELETE FROM t').pluck(), () => $.s.raw(1), () => $.s.raw(undefined), () => new $.s.constructor()].map($.attempt)
    $.a.defaultSafeIntegers().prepare('INSERT INTO t (rowid) VALUES (9007199254740993)').run()
    [$.a.pragma('user_version = 3'), $.a.pragma('user_version', { simple: true }), $.a.explain('QUERY PLAN SELECT ?').length]
    void ($.s = $.a.prepare('SELECT a FROM t'), $.i = $.s.iterate())
    [$.s.busy, $.i.statement === $.s, ...[() => $.s.get(), () => $.a.close(), () => $.a.exec(''), () => $.a.function('f', () => 1)].map($.attempt), $.i.return(), $.i.next()]`,
  verbose: lines`
    void ($.log = [], $.v = new m.default($.name, { verbose: (sql) => { $.log.push(sql); $.inLogger?.(); } }))
    void $.v.exec(' CREATE TABLE u (a);\n; SELECT ?; ')
    [$.v.prepare('SELECT ?, ?, ?').raw().get(1, 'x'.repeat(33), Buffer.alloc(32)), $.v.transaction(() => 1).immediate(), $.log]
    void ($.inLogger = () => $.v.prepare('SELECT 1'))
    [$.attempt(() => $.v.exec('DROP TABLE u')), $.attempt(() => [...$.v.prepare('SELECT 1').iterate()]), $.v.close()]`,
  tables: lines`
    void $.a.table('series', { columns: ['n', 'a "b"'], parameters: ['low', 'high'], *rows(low, high = low + 1) { for (let n = low; n <= high; n++) yield n % 2 ? [n, Buffer.from('x')] : { n, 'a "b"': 2n }; } })
    ['* FROM series(1, 3)', 'rowid, low, high FROM series(5)', 'n FROM series WHERE high = 3 AND low = 2', 'n FROM series(NULL)', 'n FROM series WHERE low > 1', 'a, n FROM t, series(a) LIMIT 3', 'n FROM series(1, 2, 3)'].map((sql) => $.attempt(() => $.a.prepare('SELECT ' + sql).all()))
    $.a.exec('CREATE VIRTUAL TABLE temp.v USING series')
    void $.a.table('list', function (...items) { const { module, database, table } = this; if (items.length === 0) throw new URIError('empty'); return { columns: ['x'], *rows() { for (const x of [module, database, table, ...items]) yield [x]; } }; })
    $.a.exec("CREATE VIRTUAL TABLE temp.v USING list(1, 'b')").prepare('SELECT * FROM v').all()
    $.a.exec('CREATE VIRTUAL TABLE temp.w USING list')
    [1, [], [{}], { y: 1 }, {}, [2n ** 64n]].map((row) => $.attempt(() => $.a.table('bad', { columns: ['x'], *rows() { yield row; } }).prepare('SELECT * FROM bad').all()))
    [{ columns: [] }, { columns: ['x', 'x'] }, { parameters: ['x'] }, { rows() {} }, { directOnly: 1 }].map((more) => $.attempt(() => $.a.table('bad', { columns: ['x'], *rows() {}, ...more })))
    $.a.table('bad', { columns: ['x'], *rows() { yield [1]; throw new URIError('mine'); } }).prepare('SELECT * FROM bad').all()`,
  copies: lines`
    void $.a.pragma('journal_mode = DELETE')
    new m.default($.a.serialize()).exec('DELETE FROM t WHERE a = 1').prepare('SELECT * FROM t').all()
    new m.default($.a.serialize(), { readonly: true }).exec('DELETE FROM t')
    new m.default(Buffer.from('no database')).prepare('SELECT * FROM t')
    new m.default(Buffer.alloc(0)).exec('CREATE TABLE u (a)')
    [await $.a.backup(file + '.copy', { progress: (progress) => (($.log ??= []).push(progress), 1) }), $.log]
    new m.default($.fs.readFileSync(file + '.copy')).prepare('SELECT * FROM t').all()
    await $.a.backup(file + '.failed', { progress() { throw new URIError('mine'); } })
    await $.a.backup(file + '/missing/copy')
    await ($.fs.writeFileSync(file + '.text', 'not a database'), $.a.backup(file + '.text'))
    $.fs.readdirSync(file.replace('app.db', '')).filter((name) => name.startsWith('app.db.'))`,
};

const NODE_SQLITE = {
  'dropped columns': DROPS_BESIDE_ITERATORS,
  opening: lines`
    [[], ['a\0'], [new URL('http://localhost/')], [':memory:', null], [':memory:', { open: 1 }], [':memory:', { timeout: 0.5 }], [':memory:', { readBigInts: 1 }], [file + '/missing/x.db'], [file + '.missing', { readOnly: true }]].map((args) => $.attempt(() => new m.DatabaseSync(...args).isOpen))
    [() => new m.StatementSync(), () => new m.Session()].map($.attempt)
    [m.constants, m.default.DatabaseSync === m.DatabaseSync, $.a[Symbol.for('sqlite-type')], $.a.location(), $.a.location('temp')]
    new m.DatabaseSync(Buffer.from($.name), { readOnly: true }).exec('CREATE TABLE u (a)')
    new m.DatabaseSync(new URL('file://' + file + '?mode=rwc')).location()
    new m.DatabaseSync('file:x?mode=memory', { enableDoubleQuotedStringLiterals: true, enableForeignKeyConstraints: false, timeout: 5, readBigInts: true, returnArrays: true }).prepare('SELECT "a", * FROM pragma_foreign_keys, pragma_busy_timeout').all()
    [() => $.a.loadExtension('x'), () => $.a.enableLoadExtension(true), () => $.a.enableLoadExtension(false), () => $.a.enableDefensive(), () => $.a.open()].map($.attempt)
    void ($.s = $.a.prepare('SELECT 1'), $.i = $.s.iterate(), $.session = $.a.createSession(), $.tags = $.a.createTagStore(), $.a[Symbol.dispose](), $.a[Symbol.dispose]())
    void ($.uses = () => [() => $.s.get(), () => $.s.sourceSQL, () => $.i.next(), () => $.session.changeset(), () => $.tags.get(['SELECT 1 a']), () => $.a.isTransaction, () => $.a.isOpen].map($.attempt))
    [$.uses(), $.a.open(), $.uses()]`,
  statements: lines`
    $.a.prepare('SELECT 1 __proto__').get()
    [[1], [{ a: 2 }, 1], [{ b: 1 }], [{ $a: Symbol() }], [1, 2], [[]], [new ArrayBuffer(1)], [{}, {}]].map((args) => $.attempt(() => $.a.prepare('SELECT $a, ?').get(...args)))
    $.a.prepare('SELECT $a, :a').get({ $a: 1 })
    $.a.prepare('SELECT $a, :a', { allowBareNamedParameters: false, allowUnknownNamedParameters: true }).get({ $a: 1, a: 2 })
    void ($.s = $.a.prepare('SELECT a FROM t'), $.i = $.s.iterate())
    [$.i.next(), $.s.get(), $.attempt(() => $.i.next()), $.i.return(), $.i.next(), $.s.iterate().map((row) => row.a).toArray()]
    $.s.setReadBigInts(1)
    $.a.function('big', { useBigIntArguments: true }, (a) => typeof a) ?? $.a.prepare('SELECT big(1) a').get()`,
  'shared memory databases': lines`
    void ($.shares = (...names) => { const [one, other] = names.map($.open); one.exec('CREATE TABLE u (a)'); const found = other.prepare('SELECT count(*) a FROM sqlite_schema').get().a; one.close(); other.close(); return found; })
    [':memory:', 'file::memory:', 'file::memory:?cache=shared', 'file:x?mode=memory', 'file:x?mode=memory&cache=shared', 'file:?mode=memory&cache=shared', 'file:x?vfs=memdb', 'file:/x?vfs=memdb', 'file:x?vfs=memdb&cache=shared'].map((name) => $.shares(name, name))
    ['file:%78?cache=shared&mode=memory', 'file:y?mode=memory&cache=shared', 'file:x?vfs=memdb&cache=shared'].map((name) => $.shares('file:x?mode=memory&cache=shared', name))
    ['file:x?mode=memory&cache=shared', 'file:/x?vfs=memdb'].map((name) => { const [one, other] = [name, name].map($.open); one.exec("CREATE TABLE u (a); INSERT INTO u VALUES (date() > '2020'); BEGIN; DELETE FROM u"); const read = () => other.prepare('SELECT a FROM u').all(); return [$.attempt(read), one.close(), read(), other.close()]; })`,
  'tag store': lines`
    void ($.tags = $.a.createTagStore(2))
    [$.tags.run(['INSERT INTO t (a) VALUES (', ')'], 4), [...$.tags.iterate(['SELECT a FROM t'])], $.tags.all(['SELECT 1 a']), $.tags.size, $.tags.capacity, $.tags.db === $.a, $.tags.clear(), $.tags.size]
    [() => $.tags.get('SELECT 1'), () => $.tags.get(['SELECT ', ''], {}), () => $.tags.get(['SELECT ?']), () => $.a.createTagStore(0), () => $.a.createTagStore('1')].map($.attempt)`,
  authorizer: lines`
    void ($.s = $.a.prepare('SELECT a, b FROM t'), $.log = [])
    $.a.setAuthorizer((...args) => ($.log.push(args), args[2] === 'b' ? m.constants.SQLITE_IGNORE : 0))
    [$.s.get(), $.log]
    $.a.setAuthorizer((action) => (action === m.constants.SQLITE_DELETE ? m.constants.SQLITE_DENY : 0))
    [$.attempt(() => $.a.exec('DELETE FROM t')), $.a.prepare('INSERT INTO t (a) VALUES (4)').run()]
    [() => 'x', () => 7, () => { throw new URIError('mine'); }].map((authorizer) => ($.a.setAuthorizer(authorizer), $.attempt(() => $.a.prepare('SELECT 1'))))
    [$.attempt(() => $.a.setAuthorizer()), $.a.setAuthorizer(null), $.s.get()]`,
  limits: lines`
    [Object.keys($.a.limits), $.a.limits.column = 2, $.attempt(() => $.a.prepare('SELECT 1, 2, 3')), $.a.limits.column = Infinity, $.a.limits.column]
    [-1, 0.5, '1'].map((value) => $.attempt(() => { $.a.limits.column = value; }))
    [{ length: 50 }, { length: -1 }, { length: Infinity }, 1].map((limits) => $.attempt(() => new m.DatabaseSync(':memory:', { limits }).prepare('SELECT ?').get('x'.repeat(51))))`,
  sessions: lines`
    void ($.schema = 'CREATE TABLE k (id PRIMARY KEY, v); CREATE TABLE l (id PRIMARY KEY); INSERT INTO k VALUES (1, 1), (2, 2)', $.a.exec($.schema))
    void ($.all = $.a.createSession(), $.one = $.a.createSession({ table: 'l' }))
    $.a.exec("INSERT INTO k VALUES (3, 'é'); BEGIN; UPDATE k SET v = 5 WHERE id = 1; DELETE FROM k WHERE id = 2; INSERT INTO l VALUES (1); COMMIT; BEGIN; INSERT INTO l VALUES (2); ROLLBACK")
    [$.changes = $.all.changeset(), $.all.patchset(), $.one.changeset(), $.a.isTransaction]
    void ($.apply = (sql, options) => { const db = $.open(':memory:'); db.exec($.schema + ';' + sql); return [String($.attempt(() => db.applyChangeset($.changes, options))), db.prepare('SELECT * FROM k UNION ALL SELECT *, 0 FROM l').all(), db.isTransaction]; })
    [$.apply(''), $.apply('', { filter: (table) => table === 'l' }), $.apply('INSERT INTO k VALUES (3, 0)')]
    [0, 1, 2, 9, 'x'].map((choice) => $.apply('INSERT INTO k VALUES (3, 0)', { onConflict: () => choice }))
    $.apply('INSERT INTO l VALUES (1)', { onConflict(type) { throw new URIError(type); } })
    [$.all.close(), $.attempt(() => $.all.close()), $.all[Symbol.dispose](), $.attempt(() => $.a.applyChangeset('x'))]`,
  copies: lines`
    $.a.exec('PRAGMA journal_mode = DELETE')
    void ($.b = $.open(':memory:'), $.s = $.b.prepare('SELECT 1'), $.b.deserialize($.a.serialize()))
    [$.b.prepare('SELECT * FROM t').all(), $.attempt(() => $.s.get()), $.attempt(() => $.b.deserialize(new Uint8Array(0)))]
    [await m.backup($.a, file + '.copy', { rate: 1, progress: (progress) => ($.log ??= []).push(progress) }), $.log]
    void $.b.prepare('SELECT * FROM t').iterate().next()
    $.b.deserialize($.fs.readFileSync(file + '.copy')) ?? $.b.prepare('SELECT * FROM t').all()
    await m.backup($.a, file + '/missing/copy')
    await m.backup($.a, file + '.other', { source: 'x' })
    [() => m.backup(), () => m.backup($.a), () => m.backup($.a, file, { rate: 0 })].map($.attempt)`,
};

const BUN_SQLITE = {
  'dropped columns': DROPS_BESIDE_ITERATORS,
  transactions: TRANSACTIONS,
  opening: lines`
    [[1], ['', { readonly: true }], ['', { readOnly: true }], ['', 0], [file + '.x', { readonly: true, create: true }], [file + '.x', { create: false }], [file + '.x', { readwrite: true }], [file + '/missing/x.db'], [], [' :memory: ', { strict: true }], [file + '.y', 6]].map((args) => $.attempt(() => new m.Database(...args).filename))
    [m.constants, m.default === m.Database, $.a[Symbol.for('sqlite-type')], $.attempt(() => $.a.run('x')) instanceof m.SQLiteError, $.attempt(() => new m.SQLiteError())]
    m.Database.open($.name, { readonly: true }).run('DELETE FROM t')
    m.Database.open(':memory:', { safeIntegers: true }).query('SELECT 1 a').get()
    [false, true].map((all) => { const db = $.open($.name); const [kept, cached] = [db.prepare('SELECT 1 a'), db.query('SELECT 1 a')]; db.close(all); return [() => kept.get(), () => cached.get(), () => [kept.isFinalized, cached.isFinalized, cached.toString()], () => db.run('SELECT 1'), () => db.prepare('SELECT 1'), () => db.inTransaction, () => db.serialize(), () => kept.finalize(), () => db.close()].map($.attempt); })`,
  bindings: lines`
    [false, true].map((strict) => { const db = new m.Database(':memory:', { strict }); return [{ a: 1, b: 2, 2: 3 }, { $a: 1, a: 2, ':b': 3, 2: 4 }, { a: undefined }, Object.create({ a: 1 }), new Date(0), [1, 2, 3], [1], []].map((params) => $.attempt(() => db.prepare('SELECT $a, :b, ?').values(params))); })
    [false, true].map((strict) => $.attempt(() => new m.Database(':memory:', { strict }).prepare('SELECT ?1, ?2').values({ '?1': 5, 0: 6, 1: 7, 2: 8 })))
    void ($.blob = Buffer.from([1]), $.s = $.a.prepare('SELECT ? a', $.blob), $.blob.fill(2))
    [$.s.get(), $.s.get(5), $.s.all(), [...$.s], $.s.toJSON(), $.s.get([])]
    $.a.prepare('SELECT ?').safeIntegers(true).get(2n ** 63n)
    [$.a.run('INSERT INTO t (a) VALUES (?); INSERT INTO t (a) VALUES (?)', [4]), $.attempt(() => $.a.run('SELECT 1', 1)), $.a.query('SELECT a FROM t').values()]`,
  statements: lines`
    Object.entries($.a.query('SELECT 1 __proto__').get())
    void ($.s = $.a.query("SELECT a, b, 1.0 c, NULL d, x'' e FROM t"))
    [$.s.columnTypes, $.s.declaredTypes, $.s.raw(), $.s.reader, $.s.native.columns, $.s instanceof m.Statement, $.attempt(() => $.a.query('DELETE FROM t').columnTypes)]
    [$.s.as(class Row { get twice() { return 2 * this.a; } }).get(), $.s.get().twice, $.s.as().get(), $.attempt(() => $.s.as(1)), $.attempt(() => $.s.as(() => 1))]
    [($.i = $.s.iterate()).next(), $.s.get(), $.attempt(() => $.i.next())]
    [$.s.finalize(), $.s.isFinalized, $.attempt(() => $.s.get()), $.attempt(() => $.s.columnNames)]
    [($.s = $.a.query('SELECT 0')) === $.a.query('SELECT 0'), Array.from({ length: 20 }, (_, at) => $.a.query('SELECT 1 + ' + at)).length, $.s === $.a.query('SELECT 0'), $.s.get()]
    [void ($.s = $.a.query('SELECT 0')), $.a.clearQueryCache(), $.s.isFinalized, $.attempt(() => $.a.query(''))]`,
  hooks: lines`
    void ($.log = [], ['onInsert', 'onUpdate', 'onDelete'].forEach((name) => { $.a[name] = (db, ...args) => $.log.push([name, ...args, $.attempt(() => db.run('SELECT 1'))]); }))
    [$.a.run('INSERT INTO t (a) VALUES (4); UPDATE t SET b = 1 WHERE a = 2; DELETE FROM t WHERE a = 1'), $.log]
    [$.a.onInsert = null, $.a.run('INSERT INTO t (a) VALUES (5)'), $.log.length, $.attempt(() => { $.a.onDelete = 1; })]`,
  copies: lines`
    $.a.run('PRAGMA journal_mode = DELETE')
    [m.Database.deserialize($.a.serialize()), new m.Database($.a.serialize(), { safeIntegers: true })].map((db) => db.query('SELECT * FROM t').all())
    m.Database.deserialize($.a.serialize(), true).run('DELETE FROM t')
    [new Uint8Array(0), 'text'].map((bytes) => $.attempt(() => m.Database.deserialize(bytes)))`,
};

const CASES = {
  'better-sqlite3': BETTER_SQLITE3,
  'node-sqlite': NODE_SQLITE,
  'bun-sqlite': BUN_SQLITE,
};

/** Opens `$.a` with a table `t`. `$.attempt(f)` returns the result of `f`, or its exception. */
export function prologue(driver: Driver, storage: Storage): string[] {
  return [
    opener(driver),
    `void ($.name = ${storage === 'file' ? 'file' : "':memory:'"}, $.fs = await import('node:fs'))`,
    'void ($.attempt = (call) => { try { return call(); } catch (error) { return error; } })',
    'void ($.a = $.open($.name), $.close = () => $.a.close(true))',
    `void $.a.exec("PRAGMA journal_mode = WAL; CREATE TABLE t (a UNIQUE, b TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, NULL)")`,
  ];
}

export function writtenPrograms(driver: Driver, storage: Storage): Program[] {
  return Object.entries({ ...COMMON, ...CASES[driver] }).map(([name, calls]) => ({
    name: `${name} (${storage})`,
    driver,
    calls: [...prologue(driver, storage), ...calls],
  }));
}
