/** The counters view: reads and changes a counter by name. */

import { type Signal, signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { Icon } from '../../icons.tsx';
import { count } from '../../kit/format.ts';
import { fullText, type JsonValue } from '../../kit/values.ts';
import type { Problem } from '../logic/api-types.ts';
import { sampleOf } from '../logic/prometheus.ts';
import { reading } from '../state/node-status.ts';
import { granted, may, mayList } from '../state/rights.ts';
import { go, route } from '../state/route.ts';
import { get, problemIn, send } from '../state/session.ts';
import { newKey } from '../state/sql.ts';
import { ProblemNote } from './problem.tsx';

interface CounterResponse {
  readonly value: JsonValue;
  readonly index: number;
}

const typedName: Signal<string> = signal('');
const amount: Signal<string> = signal('1');
const shown: Signal<(CounterResponse & { readonly name: string }) | null> = signal(null);
const problem: Signal<Problem | null> = signal(null);
const isWrite: Signal<boolean> = signal(false);

/** Drops the response if another counter has been selected meanwhile. */
async function update(
  name: string,
  request: (path: string) => Promise<CounterResponse>,
): Promise<void> {
  problem.value = null;
  try {
    const response = await request(`v1/counters/${encodeURIComponent(name)}`);
    if (route.peek().detail === name) shown.value = { ...response, name };
  } catch (error) {
    if (route.peek().detail === name) problem.value = problemIn(error);
  }
}

function load(name: string): Promise<void> {
  isWrite.value = false;
  return update(name, (path) => get<CounterResponse>(path));
}

function change(name: string, body: object | undefined): Promise<void> {
  isWrite.value = true;
  const key = newKey();
  const method = body === undefined ? 'DELETE' : 'POST';
  return update(name, (path) => send<CounterResponse>(path, body, { method, key }));
}

export function CountersView(): JSX.Element {
  const name = route.value.detail;
  useEffect(() => {
    typedName.value = name;
    shown.value = null;
    if (name !== '') void load(name);
    return () => {
      shown.value = null;
      problem.value = null;
    };
  }, [name]);
  const all = reading.value === null ? null : sampleOf(reading.value, 'quorlite_counters');
  return (
    <section class="view backup" aria-label="Counters">
      <article class="card">
        <h2>Counters</h2>
        <p>
          Named integers, stored separately from tables.{' '}
          {all !== null && `This node has ${count(all)}.`}
        </p>
        {!mayList('counters') && (
          <p class="soft">Your token can access {granted('counters').join(', ')}.</p>
        )}
        <form
          class="row"
          onSubmit={(event) => {
            event.preventDefault();
            if (typedName.value === name) void load(name);
            else go('counters', typedName.value);
          }}
        >
          <label class="labelled">
            <span>Name</span>
            <input
              class="field mono"
              required
              maxLength={512}
              spellcheck={false}
              value={typedName.value}
              onInput={(event) => {
                typedName.value = event.currentTarget.value;
              }}
            />
          </label>
          <button type="submit" class="button">
            Show
          </button>
        </form>
        {problem.value !== null && <ProblemNote problem={problem.value} write={isWrite.value} />}
      </article>
      {shown.value !== null && <Shown name={shown.value.name} value={shown.value.value} />}
    </section>
  );
}

function Shown({ name, value }: { readonly name: string; readonly value: JsonValue }): JSX.Element {
  const isAmount = /^-?\d{1,19}$/.test(amount.value);
  const integer = { $int: amount.value };
  return (
    <article class="card" aria-label="Counter">
      <h2 class="mono">{name}</h2>
      <dl class="fact-list">
        <dt>Value</dt>
        <dd class="mono">
          <output>{fullText(value)}</output>
        </dd>
      </dl>
      {may('write') && (
        <div class="row">
          <label class="labelled">
            <span>Amount</span>
            <input
              class="field mono"
              inputMode="numeric"
              aria-invalid={!isAmount}
              value={amount.value}
              onInput={(event) => {
                amount.value = event.currentTarget.value.trim();
              }}
            />
          </label>
          <button
            type="button"
            class="button primary"
            disabled={!isAmount}
            onClick={() => void change(name, { add: integer })}
          >
            <Icon name="plus" /> Add
          </button>
          <button
            type="button"
            class="button"
            disabled={!isAmount}
            onClick={() => void change(name, { set: integer })}
          >
            Set
          </button>
          <button type="button" class="button" onClick={() => void change(name, undefined)}>
            Delete
          </button>
        </div>
      )}
    </article>
  );
}
