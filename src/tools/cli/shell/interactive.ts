/** The interactive SQL shell: prompts, multi-line statements, and Ctrl-C and Ctrl-D handling. */

import { createInterface, type Interface } from 'node:readline';
import { controlOf } from '../../../state-machine/interactive/control.ts';
import { Fifo } from '../../../util/fifo.ts';
import { ExitCode } from '../command.ts';
import { MODULE_COMMANDS } from '../modules/commands.ts';
import { notInTransaction, runSql } from './batch.ts';
import { BatchingSplitter } from './batching-splitter.ts';
import { Completer } from './complete.ts';
import { runDotCommand } from './dot-commands.ts';
import { reportStatementError } from './error-report.ts';
import {
  belongsInHistory,
  HISTORY_LINES,
  historyFile,
  loadHistory,
  saveHistory,
} from './history.ts';
import { runStatement, type Shell } from './runner.ts';
import type { ScriptPart } from './script-splitter.ts';

const CONTINUATION = '     ...> ';

const HOLDS_WRITERS =
  'once this transaction holds the write lock, all other writes wait for its COMMIT or ROLLBACK';

const CHANGES_NAMES = /^\s*(create|drop|alter|commit)\b/i;

/** Runs until the user exits, and resolves to the exit code. */
export function runInteractive(
  shell: Shell,
  env: { readonly [name: string]: string | undefined },
  database?: string,
): Promise<number> {
  const label = database === undefined ? 'quorlite' : `quorlite:${database}`;
  const file = historyFile(env);
  const completer = new Completer(shell);
  const readline = createInterface({
    input: process.stdin,
    output: process.stdout,
    terminal: true,
    prompt: `${label}> `,
    history: loadHistory(file),
    historySize: HISTORY_LINES,
    removeHistoryDuplicates: true,
    completer: (line: string) => completer.complete(line),
  });
  readline.on('history', (lines: string[]) => {
    saveHistory(file, lines);
    // Also remove omitted lines from the session's arrow-key history.
    if (lines[0] !== undefined && !belongsInHistory(lines[0])) lines.shift();
  });
  void completer.refresh();
  return new Repl(shell, readline, completer, label).run();
}

class Repl {
  readonly #shell: Shell;
  readonly #readline: Interface;
  readonly #completer: Completer;
  readonly #label: string;
  /** Buffers the lines of an incomplete statement. */
  #splitter = this.#newSplitter();
  /** Lines entered while a statement is running. */
  readonly #queue = new Fifo<string>();
  #running: AbortController | null = null;

  constructor(shell: Shell, readline: Interface, completer: Completer, label: string) {
    this.#shell = shell;
    this.#readline = readline;
    this.#completer = completer;
    this.#label = label;
  }

  #newSplitter(): BatchingSplitter {
    const splitter = new BatchingSplitter();
    // A statement must not wait for later ones.
    splitter.scope.temp = null;
    splitter.discardsOnRollback = true;
    splitter.passThrough = (sql) =>
      !this.#shell.connection.isAutocommit || controlOf(sql)?.verb === 'begin';
    return splitter;
  }

  get #inTransaction(): boolean {
    return !this.#shell.connection.isAutocommit || this.#splitter.inTransaction;
  }

  get #prompt(): string {
    return `${this.#label}${this.#shell.connection.isAutocommit ? '' : '*'}> `;
  }

  run(): Promise<number> {
    return new Promise((resolve) => {
      this.#readline.on('line', (line) => {
        this.#queue.push(line);
        void this.#drain();
      });
      this.#readline.on('SIGINT', () => this.#interrupt());
      this.#readline.on('close', () => {
        this.#running?.abort();
        if (this.#inTransaction) this.#note('no COMMIT: the transaction was rolled back');
        resolve(ExitCode.ok);
      });
      this.#readline.prompt();
    });
  }

  async #drain(): Promise<void> {
    if (this.#running !== null) return;
    this.#running = new AbortController();
    for (let line = this.#queue.shift(); line !== undefined; line = this.#queue.shift()) {
      if (await this.#take(line, this.#running.signal)) {
        this.#readline.close();
        return;
      }
    }
    this.#running = null;
    this.#readline.setPrompt(this.#splitter.idle ? this.#prompt : CONTINUATION);
    this.#readline.prompt();
  }

  /** Returns true if the user wants to exit. */
  async #take(line: string, signal: AbortSignal): Promise<boolean> {
    const before = this.#splitter.inTransaction;
    this.#splitter.push(`${line}\n`);
    for (let part = this.#splitter.next(); part !== null; part = this.#splitter.next()) {
      if (signal.aborted) continue;
      const { kind, text } = part;
      try {
        if (kind !== 'dot') {
          await this.#runSql(part, signal);
          if (kind === 'batch' || CHANGES_NAMES.test(text)) void this.#completer.refresh();
        } else {
          if (this.#inTransaction && escapesTransaction(text)) throw notInTransaction();
          if ((await runDotCommand(this.#shell, text, signal)) === 'quit') return true;
        }
      } catch (error) {
        reportStatementError(error, text, this.#shell.output);
      }
    }
    if (!before && this.#splitter.inTransaction) {
      this.#note('statements are buffered and run together at COMMIT; ROLLBACK discards them');
    }
    return false;
  }

  async #runSql(part: ScriptPart, signal: AbortSignal): Promise<void> {
    if (part.kind !== 'statement') return runSql(this.#shell, part, signal);
    const { connection } = this.#shell;
    const control = controlOf(part.text);
    const handled = connection.isAutocommit ? ['begin'] : ['commit', 'rollback'];
    if (control === null || !handled.includes(control.verb))
      return runStatement(this.#shell, part.text, signal, true);
    const { index } = await connection.control(control, signal);
    if (control.verb === 'begin') this.#note(HOLDS_WRITERS);
    if (control.verb === 'commit')
      this.#note(index ? `committed, log index ${index}` : 'committed');
  }

  #note(text: string): void {
    this.#shell.output.note(text, 'dim');
  }

  /** Ctrl-C cancels a running statement, or discards the input, or explains how to exit. */
  #interrupt(): void {
    const { output } = this.#shell;
    if (this.#running !== null) {
      this.#queue.takeAll();
      this.#running.abort();
      return;
    }
    const idle = this.#splitter.idle && this.#readline.line === '';
    this.#splitter = this.#newSplitter();
    output.line();
    if (idle) output.line(output.paint('dim', 'Press Ctrl-D or enter .quit to exit'));
    this.#readline.setPrompt(this.#prompt);
    if (this.#readline.line !== '') {
      this.#readline.write(null, { ctrl: true, name: 'e' });
      this.#readline.write(null, { ctrl: true, name: 'u' });
    }
    this.#readline.prompt();
  }
}

/** Whether ROLLBACK could not undo a dot command. */
function escapesTransaction(line: string): boolean {
  const [name] = /^\.\w*/.exec(line)!;
  return name === '.read' || name === '.import' || name in MODULE_COMMANDS;
}
