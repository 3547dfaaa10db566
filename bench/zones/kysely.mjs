/** The shop's queries in Kysely. */
import { Kysely, PostgresDialect } from 'kysely';
import { totalOf } from './shop.mjs';

export function onQuorlite(client, { QuorliteDialect }) {
  return queries(new Kysely({ dialect: new QuorliteDialect(client) }), (query) => query);
}

export function onPostgres(pool) {
  const db = new Kysely({ dialect: new PostgresDialect({ pool }) });
  return queries(db, (query) => query.forUpdate());
}

function select(db, table, column, value) {
  return db.selectFrom(table).selectAll().where(column, '=', value);
}

function queries(db, forUpdate) {
  return {
    async page(customer, items) {
      await select(db, 'customers', 'id', customer).execute();
      const recent = await select(db, 'orders', 'customer', customer)
        .orderBy('id', 'desc')
        .limit(5)
        .execute();
      await select(db, 'lines', 'ord', recent[0]?.id ?? 0).execute();
      for (const item of items) await select(db, 'products', 'id', item).execute();
    },
    insert: (body) => db.insertInto('events').values({ body }).returningAll().execute(),
    checkout: (customer, items) =>
      db.transaction().execute(async (tx) => {
        const found = [];
        for (const item of items) {
          const [product] = await forUpdate(select(tx, 'products', 'id', item)).execute();
          await tx
            .updateTable('products')
            .set({ stock: product.stock - 1 })
            .where('id', '=', item)
            .execute();
          found.push(product);
        }
        const total = totalOf(found);
        const [order] = await tx
          .insertInto('orders')
          .values({ customer, total })
          .returningAll()
          .execute();
        await tx
          .insertInto('lines')
          .values(found.map(({ id, price }) => ({ ord: order.id, product: id, price })))
          .execute();
        await tx
          .updateTable('customers')
          .set((row) => ({ spent: row('spent', '+', total) }))
          .where('id', '=', customer)
          .execute();
      }),
  };
}
