/** The SQL view: editor, consistency level, results and history. */
import { computed, type Signal, signal } from '@preact/signals';
import type { JSX } from 'preact';
import { Icon } from '../../icons.tsx';
import { SqlEditor } from '../../kit/editor/sql-editor.tsx';
import { timeOfDay } from '../../kit/format.ts';
import { completion } from '../state/schema.ts';
import {
  explain,
  type Level,
  level,
  maxLagMs,
  run,
  running,
  sqlHistory,
  sqlText,
  statementsIn,
  together,
} from '../state/sql.ts';
import { Results } from './results.tsx';
import { SchemaTree } from './schema-tree.tsx';

const LEVELS: readonly (readonly [level: Level, means: string])[] = [
  ['linearizable', 'latest data, confirmed by a quorum'],
  ['session', 'includes writes made in this tab'],
  ['stale', 'local data, possibly out of date'],
  ['bounded', 'local data, within a maximum lag'],
];

const several = computed(() => statementsIn(sqlText.value).length > 1);
const side: Signal<'schema' | 'history'> = signal('schema');

export function SqlView(): JSX.Element {
  return (
    <section class="view sql" aria-label="SQL">
      <div class="sql-side">
        <div class="group" role="group" aria-label="Sidebar">
          {(['schema', 'history'] as const).map((one) => (
            <button
              key={one}
              type="button"
              class="button"
              aria-pressed={side.value === one}
              onClick={() => {
                side.value = one;
              }}
            >
              {one === 'schema' ? 'Schema' : 'History'}
            </button>
          ))}
        </div>
        {side.value === 'schema' ? (
          <SchemaTree
            insert={(text) => {
              const before = sqlText.peek();
              sqlText.value =
                before === '' || /\s$/.test(before) ? before + text : `${before} ${text}`;
            }}
          />
        ) : (
          <History />
        )}
      </div>
      <div class="sql-main">
        <SqlEditor
          value={sqlText}
          schema={completion}
          label="SQL editor. Press Control+Enter to run"
          onRun={(text) => void run(text)}
        />
        <Controls />
        <Results />
      </div>
    </section>
  );
}

function Controls(): JSX.Element {
  const busy = running.value !== null;
  return (
    <div class="row sql-controls">
      {busy ? (
        <button type="button" class="button" onClick={() => running.value?.abort()}>
          <Icon name="cross" /> Cancel
        </button>
      ) : (
        <button type="button" class="button primary" onClick={() => void run(sqlText.value)}>
          <Icon name="play" /> Run
        </button>
      )}
      <button
        type="button"
        class="button"
        disabled={busy}
        onClick={() => void explain(sqlText.value)}
      >
        Explain
      </button>
      <label class="choice">
        <span class="soft">consistency</span>
        <select
          class="field"
          value={level.value}
          onChange={(event) => {
            level.value = event.currentTarget.value as Level;
          }}
        >
          {LEVELS.map(([one, means]) => (
            <option key={one} value={one} title={means}>
              {one}
            </option>
          ))}
        </select>
      </label>
      {level.value === 'bounded' && (
        <label class="choice">
          <span class="soft">max lag</span>
          <input
            class="field mono lag-field"
            type="number"
            min={0}
            value={maxLagMs.value}
            onInput={(event) => {
              maxLagMs.value = event.currentTarget.valueAsNumber || 0;
            }}
          />
          ms
        </label>
      )}
      <span class="soft means">{LEVELS.find(([one]) => one === level.value)?.[1]}</span>
      {several.value && (
        <label class="choice push">
          <input
            type="checkbox"
            checked={together.value}
            onChange={(event) => {
              together.value = event.currentTarget.checked;
            }}
          />
          as one transaction
        </label>
      )}
    </div>
  );
}

function History(): JSX.Element {
  if (sqlHistory.value.length === 0) {
    return (
      <p class="soft side-empty">
        Statements that you run are listed here until you leave the page.
      </p>
    );
  }
  return (
    <ul class="history">
      {sqlHistory.value.map(({ id, sql, at, failed }) => (
        <li key={id}>
          <button
            type="button"
            class="history-item"
            onClick={() => {
              sqlText.value = sql;
            }}
          >
            <span class="mono history-sql">{sql}</span>
            <span class="soft">
              {timeOfDay(at).slice(0, 8)}
              {failed && <span class="doubt-text"> failed</span>}
            </span>
          </button>
        </li>
      ))}
    </ul>
  );
}
