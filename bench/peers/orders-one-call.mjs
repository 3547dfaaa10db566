/** The transactions of `orders.mjs` with one round trip each: a `txn` in Quorlite, and a stored function in PostgreSQL. */
import { anyAmount, anyItems, ITEMS, mixOf } from './orders.mjs';

const RESTOCKED = 'CASE WHEN quantity > 15 THEN quantity - 5 ELSE quantity + 86 END';

// These take the SQL expressions for their arguments, so that both systems run the same statements.
const orderStatus = (c) => `
  SELECT balance, line.orders, line.stock, line.amount FROM customer
  LEFT JOIN line ON line.orders = (SELECT id FROM orders WHERE customer = ${c} ORDER BY number DESC LIMIT 1)
  WHERE customer.id = ${c}`;
const stockLevel = (d) => `
  SELECT count(*) FROM orders JOIN line ON line.orders = orders.id JOIN stock ON stock.id = line.stock
  WHERE district = ${d} AND number >= (SELECT next_order - 20 FROM district WHERE id = ${d}) AND quantity < 15`;
const oldestOrder = (column, d) =>
  `(SELECT ${column} FROM orders WHERE district = ${d} AND carrier IS NULL ORDER BY number LIMIT 1)`;
const linesOf = (order, w, c) => `
  INSERT INTO line (orders, stock, amount)
  SELECT ${order}, ${w} * ${ITEMS} + id,
    price * (100 + (SELECT tax FROM warehouse WHERE id = ${w}) - (SELECT discount FROM customer WHERE id = ${c}))
  FROM item`;

export function txnMix(db, ref) {
  const statement = (sql, ...params) => ({ sql, params });
  const takeStock = `UPDATE stock SET quantity = ${RESTOCKED} WHERE id IN (SELECT ? + value FROM json_each(?))`;
  const addLines = `${linesOf('?1', '?2', '?3')} WHERE id IN (SELECT value FROM json_each(?4))`;
  const charge = `
    UPDATE customer SET balance = balance + (SELECT sum(amount) FROM line WHERE orders = ${oldestOrder('id', '?1')})
    WHERE id = ${oldestOrder('customer', '?1')}`;
  const ship = `UPDATE orders SET carrier = 1 WHERE id = ${oldestOrder('id', '?1')}`;
  return mixOf({
    newOrder({ w, d, c }) {
      const items = JSON.stringify(anyItems());
      return db.txn([
        statement(
          'UPDATE district SET next_order = next_order + 1 WHERE id = ? RETURNING next_order',
          d,
        ),
        statement(
          'INSERT INTO orders (district, number, customer) VALUES (?, ?, ?) RETURNING id',
          d,
          ref(0, 'next_order'),
          c,
        ),
        statement(takeStock, w * ITEMS, items),
        statement(addLines, ref(1, 'id'), w, c, items),
      ]);
    },
    pay({ w, d, c }) {
      const amount = anyAmount();
      return db.txn([
        statement('UPDATE warehouse SET ytd = ytd + ? WHERE id = ?', amount, w),
        statement('UPDATE district SET ytd = ytd + ? WHERE id = ?', amount, d),
        statement(
          'UPDATE customer SET balance = balance - ? WHERE id = ? RETURNING balance',
          amount,
          c,
        ),
        statement('INSERT INTO payment (customer, amount) VALUES (?, ?)', c, amount),
      ]);
    },
    deliver({ w }) {
      const districts = Array.from({ length: 10 }, (_, i) => 10 * w + i);
      return db.txn(districts.flatMap((d) => [statement(charge, d), statement(ship, d)]));
    },
    orderStatus: ({ c }) => db.query(orderStatus('?1'), [c]),
    stockLevel: ({ d }) => db.query(stockLevel('?1'), [d]),
  });
}

export const STORED_FUNCTIONS = `
  CREATE FUNCTION new_order(w int, d int, c int, items int[]) RETURNS int LANGUAGE plpgsql AS $$
  DECLARE n int; o int; i int;
  BEGIN
    UPDATE district SET next_order = next_order + 1 WHERE id = d RETURNING next_order INTO n;
    INSERT INTO orders (district, number, customer) VALUES (d, n, c) RETURNING id INTO o;
    FOREACH i IN ARRAY items LOOP
      UPDATE stock SET quantity = ${RESTOCKED} WHERE id = w * ${ITEMS} + i;
    END LOOP;
    ${linesOf('o', 'w', 'c')} WHERE id = ANY (items);
    RETURN o;
  END $$;
  CREATE FUNCTION pay(w int, d int, c int, paid int) RETURNS int LANGUAGE plpgsql AS $$
  DECLARE rest int;
  BEGIN
    UPDATE warehouse SET ytd = ytd + paid WHERE id = w;
    UPDATE district SET ytd = ytd + paid WHERE id = d;
    UPDATE customer SET balance = balance - paid WHERE id = c RETURNING balance INTO rest;
    INSERT INTO payment (customer, amount) VALUES (c, paid);
    RETURN rest;
  END $$;
  CREATE FUNCTION deliver(w int) RETURNS void LANGUAGE plpgsql AS $$
  DECLARE o int; c int;
  BEGIN
    FOR d IN 10 * w .. 10 * w + 9 LOOP
      UPDATE orders SET carrier = 1 WHERE id = ${oldestOrder('id', 'd')} AND carrier IS NULL
        RETURNING id, customer INTO o, c;
      UPDATE customer SET balance = balance + (SELECT sum(amount) FROM line WHERE orders = o) WHERE id = c;
    END LOOP;
  END $$`;

/** `call(sql, params)` runs a prepared statement. */
export function storedFunctionMix(call) {
  return mixOf({
    newOrder: ({ w, d, c }) => call('SELECT new_order($1, $2, $3, $4)', [w, d, c, anyItems()]),
    pay: ({ w, d, c }) => call('SELECT pay($1, $2, $3, $4)', [w, d, c, anyAmount()]),
    deliver: ({ w }) => call('SELECT deliver($1)', [w]),
    orderStatus: ({ c }) => call(orderStatus('$1'), [c]),
    stockLevel: ({ d }) => call(stockLevel('$1'), [d]),
  });
}
