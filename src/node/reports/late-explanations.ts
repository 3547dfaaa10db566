/** Loads what explains errors and metrics (`explain.ts`) when the first of them leaves a node. */
import type { SchemaSource } from '../../state-machine/contract.ts';
import type { shorten, statementOf } from '../../telemetry/statement-text.ts';
import { mapErrors } from '../../wire/constraint-notes.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { type CommandOutcome, failureOf } from '../../wire/result.ts';
import type { Metric } from '../contract.ts';
import type { explain } from './explain.ts';
import type { withTexts } from './metric-texts.ts';

/** What says more: `for-people.ts`. */
export interface ForPeople {
  readonly explain: typeof explain;
  readonly withTexts: typeof withTexts;
  readonly shorten: typeof shorten;
  readonly statementOf: typeof statementOf;
  callName(code: number): string;
}

/** Explains errors before they are told: at once when the code for it is here. An error that it does not come for is told as it is. */
export class Explaining {
  readonly #schema: () => SchemaSource | undefined;
  readonly #load: () => Promise<ForPeople>;
  #people: ForPeople | null;

  /** `people` is what says more, or how to load it. */
  constructor(
    schema: () => SchemaSource | undefined,
    people: ForPeople | (() => Promise<ForPeople>),
  ) {
    this.#schema = schema;
    const isHere = typeof people === 'object';
    this.#people = isHere ? people : null;
    this.#load = isHere ? async () => people : people;
  }

  /** Loads what explains: later there may be no network, or the files of another release. */
  async load(): Promise<void> {
    this.#people ??= await this.#load().catch(() => null);
  }

  #told(error: QuorliteError): QuorliteError {
    return this.#people?.explain(this.#schema(), error) ?? error;
  }

  /** Runs what explains when the code for it is here and the schema can be asked, which is not amid an entry. */
  #whenReady(run: () => void): void {
    const ask = (): void => {
      const schema = this.#schema();
      if (schema === undefined) run();
      else schema.whenStill(run);
    };
    if (this.#people === null) void this.load().then(ask);
    else ask();
  }

  /** Tells an error, or that there is none. */
  error(error: QuorliteError | null, tell: (error: QuorliteError | null) => void): void {
    if (error === null) tell(null);
    else this.#whenReady(() => tell(this.#told(error)));
  }

  /** Tells what became of a write, which may hold errors of single statements. */
  outcome(outcome: CommandOutcome, tell: (outcome: CommandOutcome) => void): void {
    if (failureOf(outcome) === null) tell(outcome);
    else this.#whenReady(() => tell(mapErrors(outcome, (error) => this.#told(error))));
  }

  /** Runs what needs that code as soon as it is here. */
  withPeople(run: (people: ForPeople) => void): void {
    if (this.#people) run(this.#people);
    else void this.load().then(() => this.#people && run(this.#people));
  }

  /** Numbers with their texts, when these are here. */
  metrics(metrics: readonly Metric[]): readonly Metric[] {
    return this.#people?.withTexts(metrics) ?? metrics;
  }
}
