/** A dialog that shows the full values of one row. */
import type { ComponentChildren, JSX } from 'preact';
import { Dialog } from '../../kit/dialog.tsx';
import { count } from '../../kit/format.ts';
import { fullText, type JsonValue, kindOf } from '../../kit/values.ts';

/** In UTF-16 code units. */
const MAX_CHARS = 100_000;

export function RowDialog(props: {
  readonly title: string;
  readonly columns: readonly string[];
  /** The declared types, with '' for none. */
  readonly types: readonly string[];
  readonly row: readonly JsonValue[];
  readonly close: () => void;
  readonly children?: ComponentChildren;
}): JSX.Element {
  const { title, columns, types, row, close } = props;
  return (
    <Dialog title={title} close={close} wide>
      <dl class="whole-row">
        {row.map((value, i) => {
          const text = fullText(value);
          return (
            <div key={String(i)}>
              <dt>
                <span class="mono">{columns[i]}</span>
                <span class="soft whole-type">{types[i]?.toLowerCase() || kindOf(value)}</span>
              </dt>
              <dd class={value === null ? 'mono soft' : 'mono'}>
                {text.slice(0, MAX_CHARS)}
                {text.length > MAX_CHARS && (
                  <span class="soft"> … {count(text.length - MAX_CHARS)} more characters</span>
                )}
                {text === '' && <span class="soft">empty</span>}
              </dd>
            </div>
          );
        })}
      </dl>
      {props.children}
    </Dialog>
  );
}
