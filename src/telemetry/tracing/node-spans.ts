/** The spans of a node: one for each request, and below that of a write its way through the log. */
import type { Callback, NodeService, QueryRequest } from '../../node/contract.ts';
import type { Clock } from '../../platform/contract.ts';
import { failureOf } from '../../wire/result.ts';
import { readName, waitsForNews, writeName } from '../metrics/requests.ts';
import { type Answered, answerAttributes, readAttributes, writeAttributes } from './attributes.ts';
import type { NodeTracing, SpanAttributes, TraceParent, Tracer } from './contract.ts';
import { Timeline } from './timeline.ts';

/** The tracing of one node. */
export function nodeTracing(tracer: Tracer, clock: Clock): NodeTracing {
  const timeline = new Timeline();

  function traced(service: NodeService, protocol: string, parent: TraceParent): NodeService {
    /** Returns how to end the span. */
    function begin(
      name: string,
      trace: string | undefined,
      isWrite: boolean,
      describe: () => SpanAttributes,
    ): Callback<Answered> {
      const begun = clock.monotonicMs();
      // The wall clock has whole milliseconds, and may be set meanwhile.
      const origin = clock.wallMs() - begun;
      const kind = protocol === 'embedded' ? 'client' : 'server';
      const span = tracer.start(`quorlite ${name}`, kind, trace ?? parent, origin + begun);
      if (!span.recording) return () => span.end({});
      const asked = describe();
      return (error, answer) => {
        const answered = clock.monotonicMs();
        const phases = isWrite ? timeline.phases(answer?.index ?? 0, begun, answered) : [];
        for (const [phase, from, to] of phases) {
          tracer.start(phase, 'internal', span.traceparent, origin + from).end({}, origin + to);
        }
        const where = {
          'quorlite.protocol': protocol,
          'quorlite.node': service.id,
          'quorlite.leader': service.summary?.().leader ?? undefined,
        };
        span.end(
          { ...asked, ...where, ...answerAttributes(name, error, answer) },
          origin + answered,
        );
      };
    }

    function reading<T extends Answered>(
      name: string,
      request: QueryRequest,
      done: Callback<T>,
    ): Callback<T> {
      if (waitsForNews(name)) return done;
      const end = begin(name, request.trace, false, () => readAttributes(request));
      return (error, answer) => {
        end(error, answer);
        done(error, answer);
      };
    }

    const methods: Partial<NodeService> = {
      write(request, done) {
        const name = writeName(request);
        if (name === 'session') return service.write(request, done);
        const end = begin(name, request.trace, true, () => writeAttributes(request));
        return service.write(request, (outcome) => {
          end(failureOf(outcome), outcome);
          done(outcome);
        });
      },
      query: (request, done) => service.query(request, reading(readName(request), request, done)),
      stream: (request, done) => service.stream(request, reading('stream', request, done)),
    };
    return Object.assign(Object.create(service), methods);
  }

  return {
    mark(stage, entries) {
      const at = clock.monotonicMs();
      for (const { index } of entries) timeline.mark(stage, index, at);
    },
    service: traced,
  };
}
