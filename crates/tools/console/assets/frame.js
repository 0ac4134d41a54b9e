// @ts-check
/** The parts around each page: navigation, search, and the command that shows the same. */
import { html, nothing, render } from './view.js';
import { app, copy, withLogin } from './state.js';
import { mark } from './charts.js';
import { time, utc, duration, exact } from './format.js';
import { OUTDATED_MS } from './live.js';
import { openPalette } from './palette.js';
import { allPages, isListed, sections } from './sections.js';

/** The form of the command at the bottom. @type {'curl' | 'dmq'} */
let shownCommand = 'curl';

const logo = html`<svg viewBox="0 0 18 18" aria-hidden="true">
  <path class="logo" d="M1 3h9v3H1zM1 7.5h12.500v3H1zM1 12h6v3H1z" />
  <path class="logo-end" d="M8 12h3v3H8z" />
</svg>`;

/** The number and the state next to some pages, by path. @returns {Record<string, {note: string, state: string}>} */
function badges() {
  // The numbers belong to the present.
  const overview = app.page?.moment ? null : app.overview;
  if (!overview) return {};
  const total = (/** @type {number | undefined} */ number) => (number == null ? '' : exact(number));
  return {
    '/topics': { note: total(overview.topics.total), state: overview.topics.offline ? 'bad' : '' },
    '/groups': { note: total(overview.groups.total), state: overview.groups.behind ? 'warn' : '' },
    '/transactions': {
      note: '',
      state: overview.problems.some((/** @type {any} */ it) => it.kind === 'TRANSACTION_OPEN') ? 'warn' : '',
    },
    '/brokers': {
      note: total(overview.brokers.length),
      state: overview.brokers.some((/** @type {any} */ it) => it.status !== 'ONLINE') ? 'bad' : '',
    },
    '/quorum': {
      note: overview.term ? `term ${overview.term}` : '',
      state: !overview.answer
        ? ''
        : !overview.nodes.some((/** @type {any} */ it) => it.state === 'LEADER')
          ? 'bad'
          : overview.nodes.some((/** @type {any} */ it) => it.error)
            ? 'warn'
            : '',
    },
  };
}

const isCurrent = (/** @type {string} */ path) => (app.page?.section === path ? 'page' : nothing);

/** The sections that can show an earlier time. */
const WITH_PAST = ['/topics', '/groups', '/brokers', '/timeline'];

/** The link to a section. It stays at the time that the current page shows. @param {string} path */
function link(path) {
  const past = app.page?.moment?.();
  return !past
    ? path
    : WITH_PAST.includes(path)
      ? `${path}?at=${past}`
      : path === '/logs'
        ? `/logs?until=${past}`
        : path;
}

/** The links to the pages, and the user. @param {boolean} hasAll Whether to include those of unused features. */
function navigation(hasAll) {
  const { session } = app;
  const byPath = badges();
  const item = (/** @type {{path: string, name: string}} */ { path, name }) =>
    html`<li>
      <a href=${link(path)} aria-current=${isCurrent(path)}
        ><span>${name}</span> ${byPath[path]?.state ? mark(/** @type {any} */ (byPath[path].state)) : nothing}<span
          class="note"
          >${byPath[path]?.note ?? ''}</span
        ></a
      >
    </li>`;
  const listed = sections()
    .map(it => ({ ...it, pages: it.pages.filter(({ path }) => hasAll || isListed(path) || byPath[path]?.state) }))
    .filter(it => it.pages.length);
  return html`${listed.map(
      ({ heading, pages }) =>
        html`<div class="section">
          ${heading ? html`<p aria-hidden="true">${heading}</p>` : nothing}
          <ul aria-label=${heading || nothing}>
            ${pages.map(item)}
          </ul>
        </div>`,
    )}
    ${hasAll ? nothing : html`<button class="plain all" @click=${openMenu}>All pages…</button>`}
    <footer>
      ${session?.readOnly ? html`<p>This console is read-only.</p>` : nothing}
      <p>
        ${session?.user ? html`${session.user} · <button class="plain" @click=${logOut}>Log out</button>` : 'Authentication is off.'}
      </p>
      <p>dmq ${session?.version ?? ''}</p>
    </footer>`;
}

const rail = () =>
  html`<nav class="rail" aria-label="Pages">
    <a class="home" href="/">${logo}${app.overview?.clusterId || 'DistributedMQ'}</a>${navigation(false)}
  </nav>`;

/** Shows the links to all pages over the current one. */
function openMenu() {
  const menu = document.body.appendChild(document.createElement('dialog'));
  menu.className = 'menu';
  menu.setAttribute('aria-label', 'All pages');
  menu.addEventListener('close', () => menu.remove());
  // Each link and button leaves the menu, and so does the backdrop.
  menu.addEventListener(
    'click',
    event => {
      if (event.target === menu || /** @type {Element} */ (event.target).closest('a, button')) menu.close();
    },
    true,
  );
  render(
    html`<div class="pages">
      <div class="buttons">
        <button @click=${openPalette}>Search or run a command</button><button class="right">Close</button>
      </div>
      ${navigation(true)}
    </div>`,
    menu,
  );
  menu.showModal();
}

async function logOut() {
  await fetch('/api/v1/session', { method: 'DELETE', headers: { 'x-dmq-console': '1' } });
  location.assign('/');
}

function clock() {
  const { overview, receivedAt } = app;
  if (!overview) return html`<span class="clock" role="status">connecting…</span>`;
  const age = Date.now() - receivedAt;
  const past = app.page?.moment?.();
  if (past)
    return html`<a class="clock gone" href=${location.pathname} title="Back to live"
      >${time(past)} <i>${duration(Math.max(0, overview.time - past))} ago</i></a
    >`;
  if (age > OUTDATED_MS) return html`<span class="clock gone" role="status">${duration(age)} old</span>`;
  return html`<a class="clock" href="/timeline" title=${utc(overview.time)}>${time(overview.time)} <i>live</i></a>`;
}

function top() {
  const { page } = app;
  const list = page?.parent ? allPages().find(entry => entry.path === page.parent) : undefined;
  return html`<header class="top">
    <div class="crumbs">
      ${list ? html`<a href=${link(list.path)}>${list.name}</a><span>/</span>` : nothing}<b>${page?.title ?? ''}</b>
    </div>
    <button class="find" @click=${openPalette}>Search or run a command<kbd>Ctrl K</kbd></button>${clock()}
  </header>`;
}

/** The command of the form that is open, or of the page. */
export const command = () => withLogin(app.page?.command() ?? { curl: '', dmq: '' });

export const copyCommand = () => copy(command()[shownCommand], 'command');

function foot() {
  const tab = (/** @type {'curl' | 'dmq'} */ name) =>
    html`<button
      class="plain"
      aria-pressed=${String(shownCommand === name)}
      @click=${() => {
        shownCommand = name;
        app.update();
      }}
    >
      ${name}
    </button>`;
  return html`<footer class="foot" aria-label="The same in a terminal">
    <code><i>$</i> ${command()[shownCommand]}</code>
    <div class="way">${tab('curl')}${tab('dmq')}<button class="plain" @click=${copyCommand}>Copy</button></div>
  </footer>`;
}

function tabbar() {
  const shown = allPages().filter(entry => ['/', '/topics', '/groups', '/timeline'].includes(entry.path));
  return html`<nav class="tabbar" aria-label="Pages on small screens">
    ${shown.map(
      entry => html`<a href=${link(entry.path)} aria-current=${isCurrent(entry.path)}>${entry.name}</a>`,
    )}<button class="plain" @click=${openMenu}>More</button>
  </nav>`;
}

function missing() {
  const parts = app.overview?.missing ?? [];
  return parts.length
    ? html`<div class="panel gap" role="status">
        ${parts.map((/** @type {string} */ text) => html`<p>${mark('off')} Not up to date: ${text}</p>`)}
      </div>`
    : nothing;
}

/** @param {unknown} content */
export const frame = content =>
  html`<a class="skip" href="#main">Skip to the content</a>${rail()}${top()}
    <main id="main" tabindex="-1">${missing()}${content}</main>
    ${foot()}${tabbar()}
    <div class="toast" role="status" aria-live="polite">${app.notice}</div>`;
