/*
 * `row` and `rowBytes` of `../../sqlite/trampolines.wat`, which make up to three calls into this module for each value.
 * SQLite's own functions still do whatever may allocate or fail.
 */

#define BIG_INTEGER 6
#define MAX_SAFE_INTEGER 9007199254740991

typedef struct {
  int type, bytes;
  union {
    double number;
    i64 integer;
    const void *start;
  };
} Cell;

INLINE int typeOfColumn(sqlite3_stmt *statement, int i) {
  Vdbe *vm = (Vdbe *)statement;
  int exists = vm && vm->pResultRow && i < vm->nResColumn;
  return exists ? sqlite3_value_type(&vm->pResultRow[i]) : sqlite3_column_type(statement, i);
}

void readRow(sqlite3_stmt *statement, int columns, Cell *cell) {
  for (int i = 0; i < columns; i++, cell++) {
    int type = cell->type = typeOfColumn(statement, i);
    if (type == SQLITE_NULL) continue;
    Mem *value = &((Vdbe *)statement)->pResultRow[i];
    if (type == SQLITE_INTEGER) {
      if (value->u.i >= -MAX_SAFE_INTEGER && value->u.i <= MAX_SAFE_INTEGER) cell->number = value->u.i;
      else *cell = (Cell){.type = BIG_INTEGER, .integer = value->u.i};
    } else if (type == SQLITE_FLOAT) {
      cell->number = sqlite3_value_double(value);
    } else if (type == SQLITE_TEXT && (value->flags & MEM_Term)) {
      cell->start = value->z;
      cell->bytes = value->n;
    } else {
      cell->start = type == SQLITE_TEXT ? sqlite3_column_text(statement, i) : sqlite3_column_blob(statement, i);
      cell->bytes = sqlite3_column_bytes(statement, i);
    }
  }
}

double rowBytes(sqlite3_stmt *statement, int columns) {
  i64 sum = columns;
  for (int i = 0; i < columns; i++) {
    int type = typeOfColumn(statement, i);
    if (type == SQLITE_INTEGER || type == SQLITE_FLOAT) sum += 8;
    else if (type != SQLITE_NULL) sum += sqlite3_value_bytes(&((Vdbe *)statement)->pResultRow[i]);
  }
  return sum;
}
