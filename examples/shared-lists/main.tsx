import { QuorliteProvider } from 'quorlite/react';
import { createRoot } from 'react-dom/client';
import { changeSession, startDevice, user, worksOffline } from './device.ts';
import { Lists } from './lists.tsx';
import { Outbox, Status } from './outbox.tsx';

function SignIn() {
  return (
    <main className="card sign-in">
      <h1>Shared lists</h1>
      <p>Choose a test user. Open another tab to be someone else.</p>
      <div className="row">
        {['Ada', 'Bob', 'Cleo'].map((name) => (
          <button
            key={name}
            type="button"
            onClick={() => changeSession({ user: name, offline: false })}
          >
            {name}
          </button>
        ))}
      </div>
    </main>
  );
}

function Header() {
  const toggle = () => changeSession({ user, offline: !worksOffline });
  const signOut = () => changeSession({ user: '', offline: false });
  return (
    <header className="row">
      <h1>{user}’s lists</h1>
      <Status />
      <div className="row">
        <label className="row">
          <input type="checkbox" checked={worksOffline} onChange={toggle} /> Work offline
        </label>
        <button type="button" onClick={signOut}>
          Sign out
        </button>
      </div>
    </header>
  );
}

const root = createRoot(document.getElementById('app')!);
if (user) {
  startDevice().then(
    (device) =>
      root.render(
        <QuorliteProvider source={device}>
          <Header />
          <main>
            <Lists device={device} />
            <Outbox device={device} />
          </main>
        </QuorliteProvider>,
      ),
    (error) => root.render(<p role="alert">{error.message}</p>),
  );
} else {
  root.render(<SignIn />);
}
navigator.serviceWorker.register('/service-worker.js').catch(console.warn);
