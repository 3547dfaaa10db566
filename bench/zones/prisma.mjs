/** The shop's queries in Prisma. It has no FOR UPDATE, so a checkout decrements the stock in SQL. */
import { createRequire } from 'node:module';
import { PrismaPg } from '@prisma/adapter-pg';
import { clientFolder } from './prisma-clients.mjs';
import { totalOf } from './shop.mjs';

export function onQuorlite(client, { PrismaQuorlite }) {
  return queries(open('sqlite', new PrismaQuorlite(client)));
}

export function onPostgres(pool) {
  return queries(open('postgresql', new PrismaPg(pool.options)));
}

function open(provider, adapter) {
  const { PrismaClient } = createRequire(import.meta.url)(clientFolder(provider));
  // By default, a transaction fails if it waits two seconds for its turn.
  return new PrismaClient({ adapter, transactionOptions: { maxWait: 60_000, timeout: 60_000 } });
}

function queries(db) {
  return {
    async page(customer, items) {
      await db.customers.findUnique({ where: { id: customer } });
      const recent = await db.orders.findMany({
        where: { customer },
        orderBy: { id: 'desc' },
        take: 5,
      });
      await db.lines.findMany({ where: { ord: recent[0]?.id ?? 0 } });
      for (const id of items) await db.products.findUnique({ where: { id } });
    },
    insert: (body) => db.events.create({ data: { body } }),
    checkout: (customer, items) =>
      db.$transaction(async (tx) => {
        const found = [];
        for (const id of items) {
          found.push(await tx.products.findUnique({ where: { id } }));
          await tx.products.update({ where: { id }, data: { stock: { decrement: 1 } } });
        }
        const total = totalOf(found);
        const order = await tx.orders.create({ data: { customer, total } });
        await tx.lines.createMany({
          data: found.map(({ id, price }) => ({ ord: order.id, product: id, price })),
        });
        await tx.customers.update({
          where: { id: customer },
          data: { spent: { increment: total } },
        });
      }),
  };
}
