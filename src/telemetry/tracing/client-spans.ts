/** The spans of a remote client: one for each call, however often it is sent. */
import type { CallLimits, Driver } from '../../client/driver.ts';
import { asQuorliteError, type QuorliteError } from '../../wire/error.ts';
import { failureOf } from '../../wire/result.ts';
import { readName, waitsForNews, writeName } from '../metrics/requests.ts';
import { type Answered, answerAttributes, readAttributes, writeAttributes } from './attributes.ts';
import type { SpanAttributes, Tracer } from './contract.ts';

interface TracedCall {
  /** They take the span to the node. */
  readonly limits: CallLimits;
  end(error: QuorliteError | null, answer: Answered | null): void;
}

/** The same driver, traced. */
export function tracedDriver(driver: Driver, tracer: Tracer): Driver {
  function begin(name: string, limits: CallLimits, describe: () => SpanAttributes): TracedCall {
    const span = tracer.start(`quorlite ${name}`, 'client', undefined);
    const asked = span.recording ? describe() : {};
    return {
      limits: { ...limits, trace: span.traceparent },
      end: (error, answer) => span.end({ ...asked, ...answerAttributes(name, error, answer) }),
    };
  }

  return {
    ...driver,
    write(operation, limits, done, code) {
      const call = begin(writeName({ operation, code }), limits, () =>
        writeAttributes({ operation }),
      );
      const answer: typeof done = (outcome) => {
        call.end(failureOf(outcome), outcome);
        done(outcome);
      };
      driver.write(operation, call.limits, answer, code);
    },
    query(query, limits, done) {
      const name = readName(query);
      if (waitsForNews(name)) return driver.query(query, limits, done);
      const call = begin(name, limits, () => readAttributes(query));
      try {
        driver.query(query, call.limits, (error, result) => {
          call.end(error, result);
          done(error, result);
        });
      } catch (error) {
        call.end(asQuorliteError(error), null);
        throw error;
      }
    },
    stream(query, limits) {
      const call = begin('stream', limits, () => readAttributes(query));
      return ending(call, driver.stream(query, call.limits));
    },
  };
}

function ending<T>(call: TracedCall, answer: Promise<T>): Promise<T> {
  answer.then(
    () => call.end(null, null),
    (error) => call.end(asQuorliteError(error), null),
  );
  return answer;
}
