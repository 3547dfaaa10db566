/** The table browser's filter form and active filters. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Icon } from '../../../icons.tsx';
import { type Filter, OPERATORS, type Operator, takesValue } from '../../logic/filters.ts';

export function FilterBar(props: {
  readonly columns: readonly Filter['column'][];
  readonly filters: readonly Filter[];
  readonly set: (filters: readonly Filter[]) => void;
}): JSX.Element {
  const { columns, filters, set } = props;
  const [place, setPlace] = useState(0);
  const [operator, setOperator] = useState<Operator>('=');
  const [text, setText] = useState('');
  return (
    <form
      class="row filters"
      onSubmit={(event) => {
        event.preventDefault();
        set([...filters, { column: columns[place]!, operator, text }]);
        setText('');
      }}
    >
      <select
        class="field"
        aria-label="Column"
        onChange={(event) => setPlace(event.currentTarget.selectedIndex)}
      >
        {columns.map(({ name }) => (
          <option key={name}>{name}</option>
        ))}
      </select>
      <select
        class="field"
        aria-label="Comparison"
        onChange={(event) => setOperator(event.currentTarget.value as Operator)}
      >
        {OPERATORS.map((one) => (
          <option key={one}>{one}</option>
        ))}
      </select>
      {takesValue(operator) && (
        <input
          class="field"
          aria-label="Value"
          placeholder="value"
          spellcheck={false}
          autocapitalize="off"
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      )}
      <button type="submit" class="button">
        Filter
      </button>
      {filters.map((filter, i) => (
        <button
          key={String(i)}
          type="button"
          class="button filter"
          aria-label={`Remove filter ${wordsOf(filter)}`}
          onClick={() => set(filters.filter((one) => one !== filter))}
        >
          <span class="mono asked">{wordsOf(filter)}</span> <Icon name="cross" />
        </button>
      ))}
    </form>
  );
}

function wordsOf({ column, operator, text }: Filter): string {
  return `${column.name} ${operator}${takesValue(operator) ? ` ${text || "''"}` : ''}`;
}
