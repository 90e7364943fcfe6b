import { render } from 'preact';
import { useContext, useLayoutEffect, useState } from 'preact/hooks';
import type { Identity, Leases } from '@tidemark/wire/responses';
import { type Refusal, TOKEN_KEY, get, outages, path } from './api.ts';
import { Consumers } from './consumers.tsx';
import { Overview } from './overview.tsx';
import { Confirmation, DeadLettersView, ParkedView } from './parked.tsx';
import { Queues, Shards } from './queues.tsx';
import { type Change, Session, route, useLoad, useRight, useTenants } from './state.ts';
import { Stream } from './stream.tsx';
import { Streams } from './streams.tsx';
import { OneTable, OneTotal, Tables } from './tables.tsx';
import { hasExactJson, visible } from './text.ts';
import { Heading, Loaded, Text } from './widgets.tsx';

const VIEWS = {
  '': 'Overview',
  tables: 'Tables',
  streams: 'Streams',
  consumers: 'Consumers',
  parked: 'Parked ops',
  'dead-letters': 'Dead letters',
  queues: 'Queues',
  shards: 'Shards',
};
const THEME_KEY = 'tidemark.theme';

function App() {
  const caller = useLoad(whoAmI, '', null);
  if (caller.error?.status === 401) return <SignIn />;
  return caller.value ? (
    <Console caller={caller.value} />
  ) : (
    <main>
      <Loaded of={caller}>{() => null}</Loaded>
    </main>
  );
}

/** Any service can tell, so the console opens while others are down. */
function whoAmI(): Promise<Identity> {
  const orTry = (service: 'fold-worker' | 'ingest') => (error: Refusal) =>
    error.status === 401 ? Promise.reject(error) : get<Identity>(service, '/v1/caller');
  return get<Identity>('relay', '/v1/caller').catch(orTry('fold-worker')).catch(orTry('ingest'));
}

/** How often an event of the window has happened. */
function useEvents(name: string): number {
  const [times, setTimes] = useState(0);
  useLayoutEffect(() => {
    const listener = () => setTimes((before) => before + 1);
    addEventListener(name, listener);
    return () => removeEventListener(name, listener);
  }, []);
  return times;
}

/** Loads the page again, so that nothing of the former caller remains. */
function changeToken(token: string): void {
  sessionStorage.setItem(TOKEN_KEY, token);
  location.reload();
}

const SignIn = () => (
  <main class="sign-in">
    <form
      class="card"
      onSubmit={(event) => {
        event.preventDefault();
        changeToken(String(new FormData(event.currentTarget).get('token')).trim());
      }}
    >
      <img src="icon.svg" alt="" width="40" height="40" />
      <Heading title="Sign in to Tidemark">
        Use a token or JWT that the services accept. It is kept until you close this tab.
      </Heading>
      {sessionStorage.getItem(TOKEN_KEY) && (
        <p class="notice bad" role="alert">
          The token is not valid, or has expired.
        </p>
      )}
      <label>
        Token
        <input
          name="token"
          type="password"
          autocomplete="off"
          pattern="\s*[!-~]+\s*"
          title="The token alone, without spaces"
          required
          autofocus
        />
      </label>
      <button class="primary">Sign in</button>
    </form>
  </main>
);

const focusContent = () => document.querySelector('main')?.focus({ preventScroll: true });

function Console({ caller }: { caller: Identity }) {
  const [isLive, setLive] = useState(true);
  const [change, confirm] = useState<Change | null>(null);
  const [revision, moves] = [useEvents('refresh'), useEvents('hashchange')];
  useEvents('outage');
  const { parts } = route();
  useLayoutEffect(() => {
    document.title = [...parts.filter(Boolean).reverse().map(visible), 'Tidemark'].join(' · ');
    // What was typed to open another view is done with.
    for (const form of document.forms) form.reset();
    if (moves === 0 || document.activeElement !== document.body) return;
    focusContent();
    scrollTo(0, 0);
  }, [moves]);
  const switchTheme = () => {
    const { style } = document.documentElement;
    const isDark = style.colorScheme
      ? style.colorScheme === 'dark'
      : matchMedia('(prefers-color-scheme: dark)').matches;
    localStorage.setItem(THEME_KEY, (style.colorScheme = isDark ? 'light' : 'dark'));
    dispatchEvent(new Event('refresh'));
  };
  return (
    <Session.Provider value={{ caller, isLive, revision, confirm }}>
      <button class="skip" onClick={focusContent}>
        Skip to content
      </button>
      <header class="top">
        <span class="brand">
          <img src="icon.svg" alt="" width="26" height="26" />
          Tidemark
        </span>
        <Menu current={parts[0]} />
        <div class="chips">
          <button title={isLive ? 'Pause the updates' : 'Resume the updates'} onClick={() => setLive(!isLive)}>
            <i class={isLive && outages.size === 0 ? 'dot live' : 'dot'} />
            {!isLive ? 'Paused' : outages.size === 0 ? 'Live' : 'Waiting'}
          </button>
          <button aria-label="Light or dark" title="Light or dark" onClick={switchTheme}>
            <i class="theme" />
          </button>
          {caller.name !== null && (
            <button onClick={() => changeToken('')}>
              Sign out
              <span class="name">
                <Text of={caller.name} max={20} />
              </span>
            </button>
          )}
        </div>
      </header>
      <main tabIndex={-1}>
        <Outages />
        <View parts={parts} />
      </main>
      {change && <Confirmation change={change} onClose={() => confirm(null)} />}
    </Session.Provider>
  );
}

function Outages() {
  const names = new Set(Array.from(outages, ([service, { status }]) => (status === 0 ? 'the console' : service)));
  if (names.size === 0) return null;
  const mayBeStopped = [...outages.values()].some(({ isTimeout }) => !isTimeout);
  return (
    <p class="notice bad" role="status" aria-label="Outages">
      No response from {[...names].join(', ')}.{' '}
      {mayBeStopped ? (
        <>
          If Tidemark was stopped, start it again, as with <code>tidemark start</code>.
        </>
      ) : (
        'It may only be busy, as during a rebuild, so read its log before you restart it.'
      )}{' '}
      The page recovers by itself.
    </p>
  );
}

function Menu({ current }: { current: string | undefined }) {
  const mayObserve = useRight('observe');
  const feed = useLoad(async () => mayObserve && get<Leases>('fold-worker', '/v1/fold/leases'), '', null);
  const hasShards = feed.value && feed.value.sharded;
  const actions = useContext(Session).caller.grants.flatMap((grant) => grant.actions);
  const mayObserveSome = actions.includes('observe') || actions.includes('admin');
  const isOffered = (name: string) => {
    if (name === '') return mayObserve;
    if (name === 'shards') return hasShards;
    return mayObserveSome || name === 'tables' || name === 'streams';
  };
  return (
    <nav class="tabs" aria-label="Views">
      {Object.entries(VIEWS)
        .filter(([name]) => isOffered(name))
        .map(([name, title]) => (
          <a href={`#/${name}`} aria-current={name === current && 'page'}>
            {title}
          </a>
        ))}
    </nav>
  );
}

function View({ parts: [view, name, id, total] }: { parts: string[] }) {
  const mayObserve = useRight('observe');
  switch (view) {
    case '':
      return mayObserve ? <Overview /> : <Start />;
    case 'tables':
      if (name && id && total) return <OneTotal key={route().place} tenant={name} table={id} name={total} />;
      return name && id ? <OneTable key={`${name}/${id}`} tenant={name} name={id} /> : <Tables chosen={name} />;
    case 'streams':
      return name ? <Stream key={name} stream={name} /> : <Streams />;
    case 'consumers':
      return <Consumers />;
    case 'parked':
      return <ParkedView />;
    case 'dead-letters':
      return <DeadLettersView id={id} />;
    case 'queues':
      return <Queues />;
    case 'shards':
      return <Shards />;
    default:
      return (
        <Heading title="No such view">
          Go to the <a href="#/">overview</a>.
        </Heading>
      );
  }
}

/** Leads a caller who may not see the overview to their tables, or else to their stream. */
function Start() {
  const readable = useContext(Session).caller.grants.filter(({ actions }) => actions.includes('read'));
  const stream = readable.flatMap(({ streams }) => streams).find((pattern) => !pattern.endsWith('*'));
  const ofStreams = stream === undefined ? '#/streams' : path`#/streams/${stream}`;
  location.replace(useTenants().length > 0 ? '#/tables' : ofStreams);
  return null;
}

// A token that has expired leads back to the sign-in form. If only one service refuses it, the view says so.
addEventListener('unauthenticated', () => whoAmI().catch(({ status }: Refusal) => status === 401 && location.reload()));
addEventListener('keydown', (event) => {
  const field = document.querySelector<HTMLElement>('input[name=q]');
  if (event.key !== '/' || event.target instanceof HTMLInputElement || field === null) return;
  event.preventDefault();
  field.focus();
});
document.documentElement.style.colorScheme = localStorage.getItem(THEME_KEY) ?? '';
render(
  hasExactJson ? (
    <App />
  ) : (
    <main>
      <Heading title="Update your browser">This one would round 64-bit numbers, because it lacks JSON.rawJSON.</Heading>
    </main>
  ),
  document.getElementById('app')!,
);
