/** Collects the tables that a statement uses, from the authorizer calls during its compilation. */
import { ACTION } from './authorizer.ts';

/** Result of `Statement.tables`, and the schema generation for which it holds. */
export interface StatementTables {
  readonly generation: number;
  readonly read: readonly string[];
  readonly written: readonly string[];
}

/** A column that a statement reads, and the innermost trigger, view or common table expression that does, or ''. */
export type ColumnRead = readonly [table: string, column: string, within: string];

/** Suffixes of the shadow tables that R-Tree and FTS5 query when they connect a table. */
const SHADOW_TABLE = /_(node|rowid|parent|data|idx|content|docsize|config)$/i;

/** Whether a name may belong to a shadow table. */
export function isShadowTable(name: string): boolean {
  return SHADOW_TABLE.test(name);
}

/** Gathers names, lower-case, each once, in the order of their first appearance. */
export class TableCollector {
  /**
   * Set if the statement is compiled to be run. It must then not be refused for actions that are
   * normally masked.
   */
  readonly lenient: boolean;
  /** False if the result may depend on the connection's history. */
  isCertain = true;
  /** Filled only if it is set. */
  columns: ColumnRead[] | null = null;
  /** The names of the called functions. Filled only if it is set. */
  functions: Set<string> | null = null;
  readonly #read = new Set<string>();
  readonly #written = new Set<string>();

  constructor(lenient: boolean) {
    this.lenient = lenient;
  }

  note(action: number, table: string): void {
    if (isShadowTable(table)) this.isCertain = false;
    if (action === ACTION.READ) this.#read.add(table.toLowerCase());
    else if (action === ACTION.INSERT || action === ACTION.UPDATE || action === ACTION.DELETE) {
      this.#written.add(table.toLowerCase());
    }
  }

  result(generation: number): StatementTables {
    return { generation, read: [...this.#read], written: [...this.#written] };
  }
}
