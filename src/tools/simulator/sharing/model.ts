/** The application in plain JavaScript: what each action may do, and what each user may see. It uses no product code. */
import { addedColumns, isLenient } from './application.ts';

export interface Item {
  id: string;
  list: string | null;
  slot: number;
  text: string;
  votes: number;
}

/** The fields are in the order of the columns. A blob is represented by its length. */
export interface Tables {
  lists: { id: string; name: string; photo: number | null }[];
  members: { list: string; user: string; role: string }[];
  items: Item[];
  calls: { id: string; user: string; times: number }[];
  notices: { id: number; text: string; draft?: string }[];
}

export interface State {
  /** Of the definition; 0 without one. */
  readonly version: number;
  readonly tables: Tables;
}

/** A call has a value for every argument, and sends those that its action declares. */
export interface Call {
  readonly action:
    | 'ping'
    | 'create'
    | 'drop'
    | 'invite'
    | 'remove'
    | 'put'
    | 'vote'
    | 'move'
    | 'erase'
    | 'flood';
  readonly user: string;
  /** The id of the call, whereas `id` is that of an item. */
  readonly call: string;
  readonly group: string;
  readonly id: string;
  readonly slot: number;
  readonly text: string;
  readonly who: string;
  readonly role: string;
  readonly to: string;
}

export const NO_TABLES: Tables = { lists: [], members: [], items: [], calls: [], notices: [] };

export function copyOf(tables: Tables): Tables {
  return JSON.parse(JSON.stringify(tables));
}

/** One line for each row: its table, and its values as JSON. */
export function linesOf(tables: Partial<Tables>): string[] {
  return Object.entries(tables).flatMap(([name, rows]) =>
    rows.map((row) => `${name} ${JSON.stringify(Object.values(row))}`),
  );
}

export function visibleTo(user: string, { version, tables }: State): Tables {
  const isMember = (list: string | null): boolean => roleOf(tables, list, user) !== undefined;
  return {
    lists: tables.lists.filter(({ id }) => isMember(id)),
    members: tables.members.filter(({ list }) => isMember(list)),
    items: tables.items.filter(({ list }) => isMember(list)),
    calls: tables.calls.filter((row) => row.user === user),
    notices: tables.notices.map((row) => ({
      ...(isLenient(version) ? row : { id: row.id, text: row.text }),
      ...addedColumns(version),
    })),
  };
}

function roleOf({ members }: Tables, list: string | null, user: string): string | undefined {
  return members.find((row) => row.list === list && row.user === user)?.role;
}

/** Why the call must have no effect in this state, or null. */
export function refusalOf(call: Call, { version, tables }: State): string | null {
  const { action, user, group } = call;
  if (action === 'ping') return null;
  if (action === 'create') return group.startsWith(`${user}/`) ? null : "another user's key";
  const roles = ['owner'];
  if (!['drop', 'invite', 'remove'].includes(action)) roles.push('editor');
  if (action === 'vote' && isLenient(version)) roles.push('viewer');
  if (!roles.includes(roleOf(tables, group, user) ?? '')) return 'a missing role';
  const touched = touchedItems(call, tables);
  const movesOut = action === 'move' && touched.length > 0 && call.to !== group;
  return movesOut || touched.some(({ list }) => list !== group) ? 'the fence' : null;
}

function touchedItems({ action, group, id, slot }: Call, { items }: Tables): Item[] {
  if (action === 'put') return items.filter((item) => item.id === id || item.slot === slot);
  if (!['vote', 'move', 'erase'].includes(action)) return [];
  return items.filter((item) => item.id === id && item.list === group);
}

/** Applies an allowed call. A device does not cascade. */
export function applyCall(call: Call, tables: Tables, where: 'cluster' | 'device'): void {
  const { action, user, group, id, slot, text, who, role } = call;
  const touched = touchedItems(call, tables);
  tables.calls.push({ id: call.call, user, times: 1 });
  switch (action) {
    case 'create':
      tables.lists.push({ id: group, name: text, photo: null });
      setRole(tables, group, user, 'owner');
      break;
    case 'drop':
      if (where === 'cluster') dropList(tables, group);
      else tables.lists = tables.lists.filter((list) => list.id !== group);
      break;
    case 'invite':
    case 'remove':
      setRole(tables, group, who, action === 'invite' ? role : null);
      // A device hides the group that its user has left.
      if (where === 'device' && roleOf(tables, group, user) === undefined) dropList(tables, group);
      break;
    case 'put':
    case 'erase':
      tables.items = tables.items.filter((item) => !touched.includes(item));
      if (action === 'put') tables.items.push({ id, list: group, slot, text, votes: 0 });
      break;
    case 'vote':
      for (const item of touched) item.votes++;
      break;
    case 'flood':
      for (const list of tables.lists) if (list.id === group) list.name = text;
      break;
    // An allowed move stays in its group.
    case 'move':
    case 'ping':
      break;
  }
}

export function setRole(tables: Tables, list: string, user: string, role: string | null): void {
  tables.members = tables.members.filter((row) => row.list !== list || row.user !== user);
  if (role !== null) tables.members.push({ list, user, role });
}

export function dropList(tables: Tables, group: string): void {
  tables.lists = tables.lists.filter(({ id }) => id !== group);
  tables.members = tables.members.filter(({ list }) => list !== group);
  tables.items = tables.items.filter(({ list }) => list !== group);
}
