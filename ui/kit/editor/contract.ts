/** Types shared by `SqlEditor` and its lazily loaded CodeMirror implementation. */
import type { ReadonlySignal, Signal } from '@preact/signals';

/** Column names by table, for completion. */
export type Schema = Record<string, string[]>;

export interface EditorControl {
  focus(): void;
  closeCompletions(): void;
}

export interface SqlEditorProps {
  /** The content, bound in both directions. */
  readonly value: Signal<string>;
  readonly schema: ReadonlySignal<Schema>;
  /** Called on Ctrl+Enter or Cmd+Enter. */
  onRun(sql: string): void;
  /** The accessible name. */
  readonly label: string;
  /** The `id` of the editable element. */
  readonly id?: string;
  /** Set while the editor is mounted. */
  readonly control?: { current: EditorControl | null };
}

export interface MountedEditor extends EditorControl {
  setText(text: string): void;
  setSchema(schema: Schema): void;
  destroy(): void;
}

export interface MountOptions {
  /**
   * An empty element. The editor mounts in its shadow root, where its styles need no exception to
   * the content security policy.
   */
  readonly host: HTMLElement;
  readonly text: string;
  readonly schema: Schema;
  readonly label: string;
  readonly id: string;
  readonly selection: { readonly from: number; readonly to: number };
  changed(text: string): void;
  run(text: string): void;
}
