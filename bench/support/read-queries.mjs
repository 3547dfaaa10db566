/** Tables and queries for the read benchmarks. */

/** Returns statements that create `rows` sales and a quarter as many users. */
export function tablesOf(rows) {
  const users = rows / 4;
  const upTo = (last) =>
    `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${last})`;
  return [
    'CREATE TABLE user (id INTEGER PRIMARY KEY, name TEXT NOT NULL, city TEXT NOT NULL, age INTEGER NOT NULL, note TEXT)',
    'CREATE TABLE sale (id INTEGER PRIMARY KEY, user_id INTEGER NOT NULL, amount REAL NOT NULL, at TEXT NOT NULL)',
    `${upTo(users)} INSERT INTO user SELECT i, 'name ' || (i * 7919 % 100003), 'city ' || (i % 97), 18 + i % 70, 'some words about number ' || i FROM n`,
    `${upTo(rows)} INSERT INTO sale SELECT i, 1 + (i * 31) % ${users}, (i % 1000) / 7.0, date('2024-01-01', '+' || (i % 700) || ' days') FROM n`,
    'CREATE INDEX sale_user ON sale (user_id)',
    'CREATE INDEX user_city ON user (city)',
  ];
}

/** Each query runs `count` times per round. `params` takes the iteration and the user count. */
export const LOOKUPS = [
  {
    name: 'point read',
    count: 20_000,
    sql: 'SELECT * FROM user WHERE id = ?',
    params: (n, users) => [1 + ((n * 7) % users)],
  },
  {
    name: '20 rows by index',
    count: 5000,
    sql: 'SELECT * FROM sale WHERE user_id BETWEEN ? AND ? LIMIT 20',
    params: (n, users) => [n % users, (n % users) + 6],
  },
  {
    name: '1,000 rows',
    count: 200,
    sql: 'SELECT * FROM sale WHERE id BETWEEN ? AND ?',
    params: (n) => [n * 10, n * 10 + 999],
  },
];

export const SCANS = [
  {
    name: 'count with LIKE',
    count: 10,
    sql: "SELECT count(*) FROM user WHERE note LIKE '%number 1%9%'",
  },
  { name: 'sum and max', count: 10, sql: 'SELECT sum(amount), max(at) FROM sale' },
  { name: 'group by', count: 6, sql: 'SELECT at, count(*), avg(amount) FROM sale GROUP BY at' },
  {
    name: 'join, group, order',
    count: 4,
    sql: 'SELECT city, sum(amount) s FROM sale JOIN user ON user.id = user_id GROUP BY city ORDER BY s DESC',
  },
  { name: 'first 10 by name', count: 6, sql: 'SELECT id FROM user ORDER BY name LIMIT 10' },
];

/**
 * Returns the median duration of `run` per side, in ms. Sides alternate, after one warm-up round.
 */
export async function alternate(sides, rounds, run) {
  const times = sides.map(() => []);
  for (let round = -1; round < rounds; round++) {
    for (const [i, side] of sides.entries()) {
      const began = performance.now();
      await run(side);
      if (round >= 0) times[i].push(performance.now() - began);
    }
  }
  return times.map((list) => list.sort((a, b) => a - b)[list.length >> 1]);
}
