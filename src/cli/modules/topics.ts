/** The shell commands `.notify`, `.listen`, `.topics`, `.groups` and `.ungroup`. */

import type { TopicEvent } from '../../client/modules/topics/client.ts';
import type { GroupEvent } from '../../client/modules/topics/consume.ts';
import { exactJson, JsonSource } from '../../wire/modules/content.ts';
import type { DotCommand } from '../shell/dot-command.ts';
import { displayValue, formatRows } from '../shell/format.ts';
import { UsageError } from '../usage.ts';
import { readListWords } from './list-arguments.ts';

const NOTIFY_USAGE = '.notify TOPIC JSON';
const LISTEN_USAGE = '.listen TOPIC [after=ID] [count=N] [group=NAME]';
const GROUPS_USAGE = '.groups [PREFIX] [after=TOPIC/GROUP]';
const UNGROUP_USAGE = '.ungroup TOPIC GROUP';
const TOPICS_USAGE = '.topics [PREFIX] [after=TOPIC]';
const OPTION = /^(?:after=(\d[\d.]{0,24})|count=(\d{1,15})|group=(.+))$/s;

export const notifyCommand: DotCommand = {
  usage: NOTIFY_USAGE,
  help: 'Publish a value to a topic',
  async run({ client, timeoutMs, output }, [topic, json = '', ...more], signal) {
    if (topic === undefined || more.length > 0) {
      throw new UsageError(
        NOTIFY_USAGE,
        'quote arguments that contain spaces: .notify "two words" 1',
      );
    }
    const { index } = await client.notify(topic, parsed(json), { signal, timeoutMs });
    output.line(String(index));
    return undefined;
  },
};

export const listenCommand: DotCommand = {
  usage: LISTEN_USAGE,
  help: 'Subscribe to a topic; each line is an event id and its value',
  async run({ client, output }, [topic, ...words], signal) {
    const options = words.map((word) => OPTION.exec(word));
    if (topic === undefined || options.includes(null)) {
      throw new UsageError(
        LISTEN_USAGE,
        'quote arguments that contain spaces: .listen "two words"',
      );
    }
    const after = options.find((one) => one?.[1])?.[1];
    let left = Number(options.find((one) => one?.[2])?.[2] ?? Infinity);
    if (left === 0) return undefined;
    const group = options.find((one) => one?.[3])?.[3];
    const events: AsyncIterable<TopicEvent & Partial<GroupEvent>> =
      group === undefined
        ? client.listen(topic, { after, signal })
        : client.consume(topic, group, { after, signal });
    for await (const { id, value, ack } of events) {
      const shown = value instanceof Uint8Array ? value : exactJson(value);
      output.line(`${id} ${displayValue(shown)}`);
      await ack?.();
      if (--left === 0) break;
    }
    return undefined;
  },
};

export const topicsCommand: DotCommand = {
  usage: TOPICS_USAGE,
  help: 'List topics with retained events',
  async run({ client, settings, timeoutMs, output }, words, signal) {
    const { consistency, format } = settings;
    const options = readListWords(words, TOPICS_USAGE);
    const found = await client.topics({ ...options, consistency, signal, timeoutMs });
    const names = ['topic', 'events', 'oldest', 'newest'];
    const columns = names.map((name) => ({ name, decltype: null }));
    const rows = found.map(({ topic, events, oldest, newest }) => [topic, events, oldest, newest]);
    for (const line of formatRows(format, { columns, rows })) output.line(line);
    return undefined;
  },
};

export const groupsCommand: DotCommand = {
  usage: GROUPS_USAGE,
  help: 'List consumer groups and their backlogs',
  async run({ client, settings: { consistency, format }, timeoutMs, output }, words, signal) {
    const options = { ...readListWords(words, GROUPS_USAGE), consistency, signal, timeoutMs };
    const names = ['topic', 'group', 'waiting', 'taken', 'gaps'] as const;
    const rows = (await client.groups(options)).map((entry) => names.map((name) => entry[name]));
    const columns = names.map((name) => ({ name, decltype: null }));
    for (const line of formatRows(format, { columns, rows })) output.line(line);
    return undefined;
  },
};

export const deleteGroupCommand: DotCommand = {
  usage: UNGROUP_USAGE,
  help: 'Delete a consumer group and its position',
  async run({ client, timeoutMs, output }, [topic, group, ...more], signal) {
    if (topic === undefined || group === undefined || more.length > 0) {
      throw new UsageError(UNGROUP_USAGE, 'use .groups to list consumer groups');
    }
    const was = await client.deleteGroup(topic, group, { signal, timeoutMs });
    output.line(was ? 'deleted' : 'no such group');
    return undefined;
  },
};

function parsed(json: string): JsonSource {
  try {
    JSON.parse(json);
    return new JsonSource(json);
  } catch {
    const hint = `the value must be JSON; put it in single quotes: '{"a": 1}', '"text"'`;
    throw new UsageError(NOTIFY_USAGE, hint);
  }
}
