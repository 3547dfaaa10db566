/**
 * An order-entry workload modelled on TPC-C, written once with Drizzle for SQLite and PostgreSQL. It has TPC-C's five
 * transactions in their usual proportions, with fewer columns and rows and no think times. It is not a TPC-C result.
 */
import { and, count, desc, eq, gte, inArray, isNull, lt, sql } from 'drizzle-orm';

const WAREHOUSES = 16;
const DISTRICTS = 10 * WAREHOUSES;
const CUSTOMERS_PER_DISTRICT = 100;
export const ITEMS = 5000;
const PERCENTAGES = { newOrder: 45, pay: 43, orderStatus: 4, deliver: 4, stockLevel: 4 };

const below = (limit) => Math.floor(Math.random() * limit);

export function anyAmount() {
  return 1 + below(500);
}

/** Distinct and in order, so that PostgreSQL does not deadlock. */
export function anyItems() {
  const items = Array.from({ length: 5 + below(11) }, () => below(ITEMS));
  return [...new Set(items)].sort((a, b) => a - b);
}

/** Returns a function that runs one of the five `bodies`, for a random customer with its district and warehouse. */
export function mixOf(bodies, run = (body, keys) => body(keys)) {
  const deck = Object.entries(PERCENTAGES).flatMap(([name, share]) =>
    Array(share).fill(bodies[name]),
  );
  return () => {
    const c = below(DISTRICTS * CUSTOMERS_PER_DISTRICT);
    const d = Math.floor(c / CUSTOMERS_PER_DISTRICT);
    return run(deck[below(deck.length)], { w: Math.floor(d / 10), d, c });
  };
}

/** `serial` is the type of a generated primary key. */
export function ordersSchema(serial) {
  const numbers = (limit, select) =>
    `WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i + 1 < ${limit}) SELECT ${select} FROM n`;
  return `
    CREATE TABLE warehouse (id INTEGER PRIMARY KEY, tax INTEGER, ytd INTEGER);
    CREATE TABLE district (id INTEGER PRIMARY KEY, ytd INTEGER, next_order INTEGER);
    CREATE TABLE customer (id INTEGER PRIMARY KEY, discount INTEGER, balance INTEGER);
    CREATE TABLE item (id INTEGER PRIMARY KEY, price INTEGER);
    CREATE TABLE stock (id INTEGER PRIMARY KEY, quantity INTEGER);
    CREATE TABLE orders (id ${serial}, district INTEGER, number INTEGER, customer INTEGER, carrier INTEGER);
    CREATE TABLE line (id ${serial}, orders INTEGER, stock INTEGER, amount INTEGER);
    CREATE TABLE payment (id ${serial}, customer INTEGER, amount INTEGER);
    CREATE UNIQUE INDEX orders_number ON orders (district, number);
    CREATE INDEX orders_customer ON orders (customer, number);
    CREATE INDEX orders_new ON orders (district, number) WHERE carrier IS NULL;
    CREATE INDEX line_orders ON line (orders);
    INSERT INTO warehouse ${numbers(WAREHOUSES, 'i, 8, 0')};
    INSERT INTO district ${numbers(DISTRICTS, 'i, 0, 1')};
    INSERT INTO customer ${numbers(DISTRICTS * CUSTOMERS_PER_DISTRICT, 'i, i % 20, 0')};
    INSERT INTO item ${numbers(ITEMS, 'i, 1 + i % 100')};
    INSERT INTO stock ${numbers(WAREHOUSES * ITEMS, 'i, 10 + i % 90')}`;
}

/** Returns a function that runs one transaction of the mix. The other arguments are the dialect's builders. */
export function ordersMix(db, { table, integer, generatedId }) {
  const define = (name, id, columns) =>
    table(name, { id, ...Object.fromEntries(columns.split(' ').map((one) => [one, integer()])) });
  const keyed = (name, columns) => define(name, integer().primaryKey(), columns);
  const warehouse = keyed('warehouse', 'tax ytd');
  const district = keyed('district', 'ytd next_order');
  const customer = keyed('customer', 'discount balance');
  const item = keyed('item', 'price');
  const stock = keyed('stock', 'quantity');
  const orders = define('orders', generatedId(), 'district number customer carrier');
  const line = define('line', generatedId(), 'orders stock amount');
  const payment = define('payment', generatedId(), 'customer amount');

  const add = (tx, to, id, column, amount) =>
    tx
      .update(to)
      .set({ [column]: sql`${to[column]} + ${amount}` })
      .where(eq(to.id, id));
  const get = async (tx, from, id, column) =>
    (await tx.select({ value: from[column] }).from(from).where(eq(from.id, id)))[0].value;

  async function newOrder(tx, { w, d, c }) {
    const tax = await get(tx, warehouse, w, 'tax');
    const discount = await get(tx, customer, c, 'discount');
    const [{ number }] = await add(tx, district, d, 'next_order', 1).returning({
      number: district.next_order,
    });
    const [{ id }] = await tx
      .insert(orders)
      .values({ district: d, number, customer: c })
      .returning({ id: orders.id });
    const wanted = anyItems();
    // In order, so that PostgreSQL does not deadlock.
    const items = await tx.select().from(item).where(inArray(item.id, wanted)).orderBy(item.id);
    const lines = [];
    for (const { id: one, price } of items) {
      const quantity = sql`CASE WHEN ${stock.quantity} > 15 THEN ${stock.quantity} - 5 ELSE ${stock.quantity} + 86 END`;
      await tx
        .update(stock)
        .set({ quantity })
        .where(eq(stock.id, w * ITEMS + one))
        .returning();
      lines.push({ orders: id, stock: w * ITEMS + one, amount: price * (100 + tax - discount) });
    }
    await tx.insert(line).values(lines);
  }

  async function pay(tx, { w, d, c }) {
    const amount = anyAmount();
    await add(tx, warehouse, w, 'ytd', amount);
    await add(tx, district, d, 'ytd', amount);
    await add(tx, customer, c, 'balance', -amount).returning();
    await tx.insert(payment).values({ customer: c, amount });
  }

  async function orderStatus(tx, { c }) {
    await get(tx, customer, c, 'balance');
    const [last] = await tx
      .select()
      .from(orders)
      .where(eq(orders.customer, c))
      .orderBy(desc(orders.number))
      .limit(1);
    if (last) await tx.select().from(line).where(eq(line.orders, last.id));
  }

  async function deliver(tx, { w }) {
    for (let d = 10 * w; d < 10 * w + 10; d++) {
      const isNew = and(eq(orders.district, d), isNull(orders.carrier));
      const oldest = tx
        .select({ id: orders.id })
        .from(orders)
        .where(isNew)
        .orderBy(orders.number)
        .limit(1);
      const [order] = await tx
        .update(orders)
        .set({ carrier: 1 })
        .where(and(eq(orders.id, oldest), isNew))
        .returning();
      if (order === undefined) continue;
      const total = sql`(SELECT sum(${line.amount}) FROM ${line} WHERE ${line.orders} = ${order.id})`;
      await add(tx, customer, order.customer, 'balance', total);
    }
  }

  async function stockLevel(tx, { d }) {
    const next = await get(tx, district, d, 'next_order');
    await tx
      .select({ low: count() })
      .from(orders)
      .innerJoin(line, eq(line.orders, orders.id))
      .innerJoin(stock, eq(stock.id, line.stock))
      .where(and(eq(orders.district, d), gte(orders.number, next - 20), lt(stock.quantity, 15)));
  }

  const bodies = { newOrder, pay, orderStatus, deliver, stockLevel };
  return mixOf(bodies, (body, keys) => db.transaction((tx) => body(tx, keys)));
}
