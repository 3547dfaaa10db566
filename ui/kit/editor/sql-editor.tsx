/**
 * The SQL editor. It starts as a plain text area and loads CodeMirror on first focus. The text area
 * remains if loading fails.
 */
import { effect, useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { MountedEditor, SqlEditorProps } from './contract.ts';

type Loaded = typeof import('./code-mirror.ts');

let loading: Promise<Loaded> | null = null;

/** Caches the import. A failed import is retried on the next call. */
function load(): Promise<Loaded> {
  loading ??= import('./code-mirror.ts').catch((error: unknown) => {
    loading = null;
    throw error;
  });
  return loading;
}

export function SqlEditor(props: SqlEditorProps): JSX.Element {
  const { value, schema, label, id = 'sql-text', control } = props;
  const host = useRef<HTMLDivElement>(null);
  const area = useRef<HTMLTextAreaElement>(null);
  const mounted = useRef<MountedEditor | null>(null);
  const gone = useRef(false);
  const composing = useRef(false);
  const rich = useSignal(false);
  const latest = useRef(props);
  latest.current = props;

  useEffect(() => {
    if (control !== undefined) {
      control.current = {
        focus: () => (mounted.current ?? area.current)?.focus(),
        closeCompletions: () => mounted.current?.closeCompletions(),
      };
    }
    const following = [
      effect(() => {
        const text = value.value;
        mounted.current?.setText(text);
      }),
      effect(() => {
        const tables = schema.value;
        mounted.current?.setSchema(tables);
      }),
    ];
    return () => {
      for (const stop of following) stop();
      if (control !== undefined) control.current = null;
      gone.current = true;
      mounted.current?.destroy();
      mounted.current = null;
    };
  }, []);

  async function enrich(): Promise<void> {
    const module = await load().catch(() => null);
    if (module !== null) swap(module);
  }

  function swap({ mountEditor }: Loaded): void {
    const plain = area.current;
    if (plain === null || host.current === null) return;
    if (mounted.current !== null || gone.current || composing.current) return;
    const focused = document.activeElement === plain;
    const text = value.peek();
    mounted.current = mountEditor({
      host: host.current,
      text,
      schema: schema.peek(),
      label,
      id,
      selection: {
        from: Math.min(plain.selectionStart, text.length),
        to: Math.min(plain.selectionEnd, text.length),
      },
      changed: (next) => {
        value.value = next;
      },
      run: (sql) => latest.current.onRun(sql),
    });
    rich.value = true;
    // Unhide before the next render: a hidden element cannot take the focus, and the user is
    // typing.
    host.current.hidden = false;
    if (focused) mounted.current.focus();
  }

  return (
    <div class="sql-editor">
      {!rich.value && (
        <textarea
          ref={area}
          id={id}
          class="field mono sql-editor-plain"
          rows={2}
          spellcheck={false}
          autocapitalize="off"
          aria-label={label}
          value={value.value}
          onFocus={() => void enrich()}
          // Swapping editors would interrupt an IME composition.
          onCompositionStart={() => {
            composing.current = true;
          }}
          onCompositionEnd={() => {
            composing.current = false;
            void enrich();
          }}
          onInput={(event) => {
            value.value = event.currentTarget.value;
          }}
          onKeyDown={(event) => {
            if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) {
              event.preventDefault();
              props.onRun(value.peek());
            }
            if (event.key === 'Escape') event.currentTarget.blur();
          }}
        />
      )}
      <div ref={host} class="sql-editor-rich" hidden={!rich.value} />
    </div>
  );
}
