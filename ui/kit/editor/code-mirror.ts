/** The CodeMirror setup of the SQL editor: key bindings, theme and schema completion. */
import {
  acceptCompletion,
  autocompletion,
  closeBrackets,
  closeBracketsKeymap,
  closeCompletion,
  completionStatus,
} from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { SQLite, sql } from '@codemirror/lang-sql';
import { bracketMatching, HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { Compartment, EditorState, type Extension, type Transaction } from '@codemirror/state';
import { EditorView, type KeyBinding, keymap } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import type { MountedEditor, MountOptions, Schema } from './contract.ts';

/** Only weight and one accent, because other colours have a meaning in this UI. */
const HIGHLIGHT = HighlightStyle.define([
  { tag: tags.keyword, fontWeight: '600' },
  { tag: [tags.string, tags.number, tags.bool, tags.null], color: 'var(--accent)' },
  { tag: [tags.comment, tags.lineComment, tags.blockComment], color: 'var(--soft)' },
]);

const THEME = EditorView.theme({
  '&': {
    height: '100%',
    minHeight: 'inherit',
    maxHeight: 'inherit',
    color: 'var(--ink)',
    backgroundColor: 'var(--back)',
    border: '1px solid var(--line)',
    borderRadius: 'var(--radius)',
    fontSize: 'var(--size-m)',
  },
  '&.cm-focused': { outline: '2px solid var(--accent)', outlineOffset: '1px' },
  '.cm-scroller': { fontFamily: 'var(--mono)', lineHeight: '1.5', overflow: 'auto' },
  '.cm-content': { padding: '0.375rem 0', caretColor: 'var(--ink)' },
  '.cm-line': { padding: '0 0.6rem' },
  '&.cm-focused .cm-matchingBracket': {
    backgroundColor: 'var(--raised)',
    outline: '1px solid var(--strong-line)',
  },
  '.cm-tooltip': {
    backgroundColor: 'var(--back)',
    border: '1px solid var(--strong-line)',
    borderRadius: 'var(--radius)',
    overflow: 'hidden',
  },
  '.cm-tooltip.cm-tooltip-autocomplete > ul': {
    fontFamily: 'var(--mono)',
    fontSize: 'var(--size-s)',
    maxHeight: 'none',
    minWidth: '8rem',
  },
  '.cm-tooltip.cm-tooltip-autocomplete > ul > li': { padding: '0.125rem 0.5rem' },
  '.cm-tooltip.cm-tooltip-autocomplete > ul > li[aria-selected]': {
    backgroundColor: 'var(--accent)',
    color: 'var(--on-accent)',
  },
  '.cm-completionMatchedText': { textDecoration: 'none', fontWeight: '600' },
});

function language(schema: Schema): Extension {
  return sql({ dialect: SQLite, schema, upperCaseKeywords: true });
}

const NOTHING = { anchorNode: null, anchorOffset: 0, focusNode: null, focusOffset: 0 } as const;

export function mountEditor(options: MountOptions): MountedEditor {
  const { host, text, schema, selection } = options;
  const root = host.shadowRoot ?? host.attachShadow({ mode: 'open' });
  const dialect = new Compartment();
  const view = new EditorView({
    parent: root,
    root,
    state: EditorState.create({
      doc: text,
      selection: { anchor: selection.from, head: selection.to },
      extensions: [
        // First, so that Ctrl+Enter does not insert a line.
        keymap.of(keysOf(options)),
        history(),
        bracketMatching(),
        closeBrackets(),
        // Few enough to avoid a scrolling list, which only the arrow keys could reach.
        autocompletion({ icons: false, maxRenderedOptions: 8 }),
        keymap.of([...closeBracketsKeymap, ...historyKeymap, ...defaultKeymap]),
        dialect.of(language(schema)),
        syntaxHighlighting(HIGHLIGHT),
        THEME,
        EditorView.lineWrapping,
        EditorView.domEventHandlers({ beforeinput: replaceSelected }),
        EditorView.contentAttributes.of({
          id: options.id,
          'aria-label': options.label,
          autocapitalize: 'off',
          spellcheck: 'false',
        }),
        EditorView.updateListener.of((update) => {
          if (update.docChanged) options.changed(update.state.doc.toString());
        }),
      ],
    }),
  });
  return {
    focus: () => view.focus(),
    closeCompletions: () => void closeCompletion(view),
    setText(next) {
      const { doc } = view.state;
      if (doc.toString() === next) return;
      const anchor = next.length;
      view.dispatch({ changes: { from: 0, to: doc.length, insert: next }, selection: { anchor } });
    },
    setSchema: (next) => view.dispatch({ effects: dialect.reconfigure(language(next)) }),
    destroy: () => view.destroy(),
  };
}

/**
 * Handles typing over a selection. Chromium's default handling briefly adds an inline style, which
 * violates a strict content security policy.
 */
function replaceSelected(event: InputEvent, view: EditorView): boolean {
  const { inputType, data: text, isComposing } = event;
  if (inputType !== 'insertText' || text === null || isComposing) return false;
  const { from, to } = selectedIn(view);
  if (from === to) return false;
  event.preventDefault();
  const insert = (): Transaction =>
    view.state.update({
      changes: { from, to, insert: text },
      selection: { anchor: from + text.length },
      userEvent: 'input.type',
      scrollIntoView: true,
    });
  const handlers = view.state.facet(EditorView.inputHandler);
  if (!handlers.some((handler) => handler(view, from, to, text, insert))) view.dispatch(insert());
  return true;
}

/**
 * Reads the DOM selection, because the view's selection lags behind it. `ShadowRoot.getSelection`
 * exists only in Chromium, the only browser that needs this.
 */
function selectedIn(view: EditorView): { readonly from: number; readonly to: number } {
  const root = view.root as { getSelection?(): Selection | null };
  const { anchorNode, anchorOffset, focusNode, focusOffset } = root.getSelection?.() ?? NOTHING;
  const { contentDOM } = view;
  if (!anchorNode || !focusNode) return view.state.selection.main;
  if (!contentDOM.contains(anchorNode) || !contentDOM.contains(focusNode)) {
    return view.state.selection.main;
  }
  const anchor = view.posAtDOM(anchorNode, anchorOffset);
  const focus = view.posAtDOM(focusNode, focusOffset);
  return { from: Math.min(anchor, focus), to: Math.max(anchor, focus) };
}

/** Tab accepts a completion. Otherwise it moves the focus, as usual. */
function keysOf({ run }: MountOptions): KeyBinding[] {
  return [
    {
      any(view, event) {
        if (event.key !== 'Enter' || !(event.ctrlKey || event.metaKey)) return false;
        closeCompletion(view);
        run(view.state.doc.toString());
        return true;
      },
    },
    { key: 'Tab', run: acceptCompletion },
    {
      key: 'Escape',
      run(view) {
        if (completionStatus(view.state) !== null) return false;
        view.contentDOM.blur();
        return true;
      },
    },
  ];
}
