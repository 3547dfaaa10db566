/** The shop's queries in Drizzle. */
import { desc, eq, sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import * as postgres from 'drizzle-orm/pg-core';
import * as sqlite from 'drizzle-orm/sqlite-core';
import { totalOf } from './shop.mjs';

export function onQuorlite(client, adapter) {
  const tables = tablesOf(sqlite.sqliteTable, sqlite, () => sqlite.integer().primaryKey());
  return queries(adapter.drizzle(client), tables, (query) => query);
}

export function onPostgres(pool) {
  const tables = tablesOf(postgres.pgTable, postgres, () => postgres.serial().primaryKey());
  return queries(drizzle(pool), tables, (query) => query.for('update'));
}

function tablesOf(table, { integer, text }, key) {
  return {
    products: table('products', { id: key(), name: text(), price: integer(), stock: integer() }),
    customers: table('customers', { id: key(), name: text(), spent: integer() }),
    orders: table('orders', { id: key(), customer: integer(), total: integer() }),
    lines: table('lines', { id: key(), ord: integer(), product: integer(), price: integer() }),
    events: table('events', { id: key(), body: text() }),
  };
}

function queries(db, { products, customers, orders, lines, events }, forUpdate) {
  return {
    async page(customer, items) {
      await db.select().from(customers).where(eq(customers.id, customer));
      const recent = await db
        .select()
        .from(orders)
        .where(eq(orders.customer, customer))
        .orderBy(desc(orders.id))
        .limit(5);
      await db
        .select()
        .from(lines)
        .where(eq(lines.ord, recent[0]?.id ?? 0));
      for (const item of items) await db.select().from(products).where(eq(products.id, item));
    },
    insert: (body) => db.insert(events).values({ body }).returning(),
    checkout: (customer, items) =>
      db.transaction(async (tx) => {
        const found = [];
        for (const item of items) {
          const [product] = await forUpdate(
            tx.select().from(products).where(eq(products.id, item)),
          );
          await tx
            .update(products)
            .set({ stock: product.stock - 1 })
            .where(eq(products.id, item));
          found.push(product);
        }
        const total = totalOf(found);
        const [order] = await tx.insert(orders).values({ customer, total }).returning();
        await tx
          .insert(lines)
          .values(found.map(({ id, price }) => ({ ord: order.id, product: id, price })));
        await tx
          .update(customers)
          .set({ spent: sql`${customers.spent} + ${total}` })
          .where(eq(customers.id, customer));
      }),
  };
}
