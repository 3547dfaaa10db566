/** The workloads that a run draws from. */
import { Violation, type Workload } from '../contract.ts';

const tally: Workload = {
  name: 'tally',
  level: 1,
  create(context) {
    const db = context.connect();
    let acknowledged = 0;
    let tried = 0;
    async function add(): Promise<void> {
      while (context.running) {
        tried++;
        await db.execute('INSERT INTO tally VALUES (?)', [tried]).then(
          () => {
            acknowledged++;
            context.count('writes');
          },
          () => context.count('failed'),
        );
        await context.sleep(context.random.between(1, 200));
      }
    }
    return {
      async setup() {
        await db.execute('CREATE TABLE tally (n)');
      },
      actors: [add],
      async check() {
        const { length } = await db.query('SELECT n FROM tally');
        if (length >= acknowledged && length <= tried) return;
        throw new Violation(`${length} rows after ${acknowledged} of ${tried} writes`);
      },
    };
  },
};

/** In the order of their names; a seed picks by position. */
export const WORKLOADS: readonly Workload[] = [tally];
