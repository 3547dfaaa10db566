/** Which tables a statement touches, as the authorizer hears of them while it is compiled. */

/** Result of `Statement.tables`, and the schema generation for which it holds. */
export interface StatementTables {
  readonly generation: number;
  readonly read: readonly string[];
  readonly written: readonly string[];
}

const ACTION_DELETE = 9;
const ACTION_INSERT = 18;
const ACTION_READ = 20;
const ACTION_UPDATE = 23;

/** Statements that R-Tree and FTS5 compile for themselves, to connect a table, name tables with these endings. */
const SHADOW_TABLE = /_(node|rowid|parent|data|idx|content|docsize|config)$/i;

/** Whether a name may be that of a table that R-Tree or FTS5 keep for themselves. */
export function isShadowTable(name: string): boolean {
  return SHADOW_TABLE.test(name);
}

/** Gathers names, lower-case, each once, in the order of their first appearance. */
export class TableCollector {
  /** The statement is compiled to be run, and must not be refused for what nobody is asked about. */
  readonly lenient: boolean;
  /** False when a connection that has run other statements might tell something else. */
  isCertain = true;
  readonly #read = new Set<string>();
  readonly #written = new Set<string>();

  constructor(lenient: boolean) {
    this.lenient = lenient;
  }

  /** Takes note of one authorizer action. */
  note(action: number, table: string): void {
    if (isShadowTable(table)) this.isCertain = false;
    if (action === ACTION_READ) this.#read.add(table.toLowerCase());
    else if (action === ACTION_INSERT || action === ACTION_UPDATE || action === ACTION_DELETE) {
      this.#written.add(table.toLowerCase());
    }
  }

  result(generation: number): StatementTables {
    return { generation, read: [...this.#read], written: [...this.#written] };
  }
}
