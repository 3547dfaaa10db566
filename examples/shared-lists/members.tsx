import { sql } from 'quorlite/browser';
import { useLiveQuery, useSyncStatus } from 'quorlite/react';
import { type ComponentProps, useState } from 'react';
import { type Device, report } from './device.ts';
import type { List } from './lists.tsx';

type Member = { who: string; role: string };

function RoleSelect(props: ComponentProps<'select'>) {
  return (
    <select {...props}>
      <option>editor</option>
      <option>viewer</option>
    </select>
  );
}

function Invite({ device, group }: { device: Device; group: string }) {
  const [invitation, setInvitation] = useState<{ role: string; link: string }>();
  // An online action does not wait for queued calls, one of which may create this list.
  const { online, pending } = useSyncStatus();

  async function invite(form: FormData) {
    const code = crypto.randomUUID();
    const role = String(form.get('role'));
    const link = `${location.origin}/#${new URLSearchParams({ list: group, code })}`;
    await device.online
      .act('invite', { group, code, role })
      .then(() => setInvitation({ role, link }), report);
  }

  return (
    <>
      <form className="row" action={invite}>
        <RoleSelect name="role" className="grow" aria-label="Role of the new member" />
        <button type="submit" disabled={!online || pending > 0}>
          Invite
        </button>
      </form>
      <div aria-live="polite">
        {invitation && (
          <small>
            Send{' '}
            <a href={invitation.link} target="_blank" rel="noopener">
              this link
            </a>{' '}
            to one {invitation.role}. It works for a week.
          </small>
        )}
      </div>
    </>
  );
}

export function Members({ device, list }: { device: Device; list: List }) {
  const { client } = device;
  const group = list.id;
  const isOwner = list.role === 'owner';
  const { rows } = useLiveQuery(
    sql<Member>`SELECT user AS who, role FROM members WHERE list = ${group} ORDER BY user`,
  );

  const setRole = (who: string, role: string) =>
    client.act('setRole', { group, who, role }).catch(report);
  const remove = (who: string) => client.act('removeMember', { group, who }).catch(report);
  async function quit() {
    if (!confirm(isOwner ? 'Delete this list for all members?' : 'Leave this list?')) return;
    await client
      .act(isOwner ? 'deleteList' : 'leave', { group })
      .then(() => location.replace('#'), report);
  }

  return (
    <section className="card" id="members">
      <h2>Members</h2>
      <ul>
        {rows.map(({ who, role }) => (
          <li key={who} className="row">
            <span className="grow">{who}</span>
            {isOwner && role !== 'owner' ? (
              <>
                <RoleSelect
                  aria-label={`Role of ${who}`}
                  value={role}
                  onChange={(event) => setRole(who, event.target.value)}
                />
                <button
                  type="button"
                  className="icon"
                  aria-label={`Remove ${who}`}
                  onClick={() => remove(who)}
                >
                  ×
                </button>
              </>
            ) : (
              <small>{role}</small>
            )}
          </li>
        ))}
      </ul>
      {isOwner && <Invite device={device} group={group} />}
      <button type="button" className="danger" onClick={quit}>
        {isOwner ? 'Delete list' : 'Leave list'}
      </button>
    </section>
  );
}
