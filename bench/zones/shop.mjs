/** The data of a small shop, and the arguments of its loads. Each ORM's module has the queries. */

const STOCK = 1_000_000;
const SMALL_ROWS = 10_000;
const ROWS_PER_INSERT = 10_000;
/** In a large database, names are padded to about this length. */
const LARGE_ROW_BYTES = 200;
const POPULAR_PRODUCTS = 5;
const EVENT = 'x'.repeat(100);

export const TOTALS_AGREE = `SELECT (SELECT sum(${STOCK} - stock) FROM products) = (SELECT count(*) FROM lines)
  AND (SELECT sum(spent) FROM customers) = (SELECT coalesce(sum(price), 0) FROM lines) AS agree`;

/** The number of products, and of customers. With a limited cache, they take ten times its size. */
export function rowCount(cacheMib) {
  return cacheMib ? Math.ceil((10 * cacheMib * 2 ** 20) / (2 * LARGE_ROW_BYTES)) : SMALL_ROWS;
}

/** `key` is the type of a generated primary key. */
export function* fillStatements(key, cacheMib) {
  yield `CREATE TABLE products (id ${key}, name text, price int, stock int);
    CREATE TABLE customers (id ${key}, name text, spent int);
    CREATE TABLE orders (id ${key}, customer int, total int);
    CREATE INDEX by_customer ON orders (customer, id);
    CREATE TABLE lines (id ${key}, ord int, product int, price int);
    CREATE INDEX by_order ON lines (ord);
    CREATE TABLE events (id ${key}, body text)`;
  const rows = rowCount(cacheMib);
  const padding = cacheMib ? ' '.repeat(LARGE_ROW_BYTES - 20) : '';
  for (let first = 1; first <= rows; first += ROWS_PER_INSERT) {
    const last = Math.min(rows, first + ROWS_PER_INSERT - 1);
    const ids = `WITH RECURSIVE n(i) AS (SELECT ${first} UNION ALL SELECT i + 1 FROM n WHERE i < ${last})`;
    yield `INSERT INTO products ${ids} SELECT i, 'product ${padding}' || i, 1 + i % 50, ${STOCK} FROM n;
      INSERT INTO customers ${ids} SELECT i, 'customer ${padding}' || i, 0 FROM n`;
  }
}

export function totalOf(products) {
  return products.reduce((total, { price }) => total + price, 0);
}

function anyUpTo(limit) {
  return 1 + Math.floor(Math.random() * limit);
}

/** Calls an ORM's `queries` with random arguments. */
export function loadsOf(queries, rows) {
  const page = () => queries.page(anyUpTo(rows), [anyUpTo(rows), anyUpTo(rows)]);
  const insert = () => queries.insert(EVENT);
  function checkout() {
    // A tenth of the items are popular. They are sorted, so that PostgreSQL does not deadlock.
    const items = [1, 2, 3].map(() => anyUpTo(Math.random() < 0.1 ? POPULAR_PRODUCTS : rows));
    return queries.checkout(
      anyUpTo(rows),
      [...new Set(items)].sort((a, b) => a - b),
    );
  }
  function mix() {
    const dice = Math.random();
    if (dice < 0.8) return page();
    return dice < 0.9 ? insert() : checkout();
  }
  return { checkout, page, insert, mix };
}
