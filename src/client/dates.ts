/**
 * Converts Date parameters to strings, in the format that was chosen when the cluster was
 * bootstrapped. The client fetches that format once, for the first Date.
 */
import { type DateForm, dateText } from '../util/date-text.ts';
import type { Statement } from '../wire/operation.ts';
import { holdsDate, mapParams, type Params } from '../wire/value.ts';
import { copyParams } from './call-options.ts';
import type { CallLimits, Driver, DriverQuery } from './driver.ts';

function paramsIn<P extends Params<unknown> | undefined>(params: P, form: DateForm): P {
  if (!holdsDate(params)) return params;
  return mapParams(params as Params<unknown>, (value) => {
    // An invalid Date is left for parameter validation to reject.
    const isDate = value instanceof Date && !Number.isNaN(value.getTime());
    return isDate ? dateText(value, form) : value;
  }) as P;
}

type Convert = <P extends Params<unknown> | undefined>(params: P) => P;

function hasDateParams({ params, many }: Statement): boolean {
  return holdsDate(params) || (Array.isArray(many) && many.some(holdsDate));
}

export class Dates {
  #form: DateForm | null = null;
  readonly #driver: Pick<Driver, 'query' | 'status'>;

  constructor(driver: Pick<Driver, 'query' | 'status'>) {
    this.#driver = driver;
  }

  /**
   * Returns a converted copy, so later changes by the caller have no effect. Parameters without a
   * Date are returned as they are.
   */
  params<P extends Params<unknown> | undefined>(params: P, limits: CallLimits): P | Promise<P> {
    if (!holdsDate(params)) return params;
    return this.#inForm((convert) => convert(params), limits);
  }

  /** Like `params`, for the statements of a transaction. */
  statements(
    statements: readonly Statement[],
    limits: CallLimits,
  ): readonly Statement[] | Promise<readonly Statement[]> {
    if (!statements.some(hasDateParams)) return statements;
    return this.#inForm(
      (convert) =>
        statements.map((one) => ({
          ...one,
          params: convert(one.params),
          many: one.many?.map((list) => convert(list)),
        })),
      limits,
    );
  }

  /** Synchronous once the format is known, so that calls keep their order. */
  #inForm<T>(write: (convert: Convert) => T, limits: CallLimits): T | Promise<T> {
    const known = this.#form;
    if (known !== null) return write((params) => paramsIn(params, known));
    const iso = write((params) => paramsIn(copyParams(params), 'iso'));
    const sqlite = write((params) => paramsIn(copyParams(params), 'sqlite'));
    return this.#fetchForm(limits).then((form) => (form === 'iso' ? iso : sqlite));
  }

  async #fetchForm(limits: CallLimits): Promise<DateForm> {
    for (;;) {
      const { dates } = await this.#driver.status(limits);
      if (dates !== null) {
        this.#form = dates;
        return dates;
      }
      await this.#read(limits);
    }
  }

  /** A node that has served a linearizable read knows the format. */
  #read(limits: CallLimits): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#driver.query(ANY_READ, limits, (error) => (error ? reject(error) : resolve()));
    });
  }
}

export const ANY_READ: DriverQuery = {
  sql: 'SELECT 1',
  params: undefined,
  consistency: 'linearizable',
  minIndex: undefined,
};
