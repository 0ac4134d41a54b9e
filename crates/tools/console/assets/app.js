// @ts-check
/** The start of the console: routes, keyboard, and the loop that shows the current state. */
import { html, render } from './view.js';
import { call } from './api.js';
import { app } from './state.js';
import { copyCommand, frame } from './frame.js';
import { showAction } from './dialog.js';
import { follow, OUTDATED_MS } from './live.js';
import { openPalette } from './palette.js';
import { keepTablesFitted } from './lists.js';
import { loginView } from './login.js';
import { reportPage } from './report.js';
import { overviewPage } from './overview.js';
import { topicsPage } from './topics.js';
import { topicPage } from './topic.js';
import { groupsPage } from './groups.js';
import { groupPage } from './group.js';
import { brokerPage, brokersPage } from './brokers.js';
import { connectionsPage } from './connections.js';
import { jobsPage, queuePage } from './jobs.js';
import { keysPage } from './keys.js';
import { schemasPage } from './schemas.js';
import { movesPage } from './moves.js';
import { mirrorsPage } from './mirrors.js';
import { tiersPage } from './tiers.js';
import { transactionsPage } from './transactions.js';
import { quorumPage } from './quorum.js';
import { drillsPage } from './drills.js';
import { pastPage } from './past.js';
import { earlierPage } from './earlier.js';
import { logsPage } from './logs.js';
import { auditPage } from './audit.js';
import { permissionsPage } from './permissions.js';
import { quotasPage } from './quotas.js';
import { userPage, usersPage } from './users.js';
import { timelinePage } from './timeline.js';
import { settingsPage } from './settings.js';
import { refreshUsage } from './sections.js';

/** How long a message is visible. */
const NOTICE_MS = 6000;
/** How long the first page waits for the state of the cluster. */
const FIRST_WAIT_MS = 200;

/** @param {string} path @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function route(path, search) {
  const [section, name] = path.split('/').slice(1).map(decodeURIComponent);
  const at = Number(search.get('at'));
  if (at > 0 && ['topics', 'groups', 'brokers'].includes(section)) return earlierPage(section, name, at);
  if (at > 0 && !section) return pastPage(search);
  switch (section) {
    case 'topics':
      return name ? topicPage(name, search) : topicsPage(search);
    case 'groups':
      return name ? groupPage(name) : groupsPage();
    case 'brokers':
      return name ? brokerPage(name) : brokersPage();
    case 'clients':
      return connectionsPage(search);
    case 'jobs':
      return name ? queuePage(name, search) : jobsPage();
    case 'keys':
      return keysPage(search);
    case 'schemas':
      return schemasPage(search);
    case 'moves':
      return movesPage();
    case 'mirrors':
      return mirrorsPage(search);
    case 'tiers':
      return tiersPage(search);
    case 'transactions':
      return transactionsPage(search);
    case 'quorum':
      return quorumPage(search);
    case 'report':
      return reportPage(search);
    case 'timeline':
      return search.has('version') || search.has('at') ? pastPage(search) : timelinePage(search);
    case 'settings':
      return settingsPage(search);
    case 'drills':
      return drillsPage();
    case 'logs':
      return logsPage(search);
    case 'users':
      return name ? userPage(name) : usersPage(search);
    case 'permissions':
      return permissionsPage(search);
    case 'quotas':
      return quotasPage(search);
    case 'audit':
      return auditPage(search);
    default:
      return overviewPage();
  }
}

/** `begin` draws the first page. */
let isScheduled = true;
/** @type {ReturnType<typeof setTimeout> | undefined} */ let timer;
let noticeEnd = 0;

app.update = () => {
  if (isScheduled || !app.page) return;
  isScheduled = true;
  requestAnimationFrame(show);
};

function show() {
  isScheduled = false;
  const body = /** @type {HTMLElement} */ (document.getElementById('app'));
  if (app.session?.mustLogIn) return render(loginView(), body);
  if (app.notice && !noticeEnd) {
    noticeEnd = Date.now() + NOTICE_MS;
    setTimeout(() => {
      app.notice = '';
      noticeEnd = 0;
      app.update();
    }, NOTICE_MS);
  }
  document.title = `${app.page?.title ?? ''} · ${app.overview?.clusterId || 'DistributedMQ'}`;
  /** @type {unknown} */ let content;
  try {
    content = app.page?.view();
  } catch (error) {
    // The navigation stays usable.
    console.error(error);
    content = html`<p class="t-bad" role="alert">This page has an error: ${String(error)}</p>`;
  }
  render(frame(content), body);
  showAction();
}

async function refresh() {
  clearTimeout(timer);
  const { page } = app;
  if (!page?.refresh) return;
  if (!document.hidden) await page.refresh();
  if (page === app.page && page.interval) timer = setTimeout(refresh, page.interval);
}

const currentPage = () => route(location.pathname, new URLSearchParams(location.search));

function open() {
  app.page?.close?.();
  app.page = currentPage();
  app.update();
  refresh();
}

app.go = path => {
  history.pushState(null, '', path);
  open();
  scrollTo(0, 0);
  // Screen readers continue at the new content.
  document.getElementById('main')?.focus({ preventScroll: true });
};

document.addEventListener('click', event => {
  const link = /** @type {Element} */ (event.target).closest('a');
  if (
    !link ||
    event.defaultPrevented ||
    event.button ||
    event.ctrlKey ||
    event.metaKey ||
    event.shiftKey ||
    link.origin !== location.origin
  )
    return;
  if (link.getAttribute('href')?.startsWith('#')) return;
  event.preventDefault();
  app.go(link.pathname + link.search);
});
addEventListener('popstate', open);
document.addEventListener('visibilitychange', () => {
  if (!document.hidden) refresh();
});

/** Moves the focus to another row. @param {number} step */
function moveRow(step) {
  const rows = /** @type {HTMLElement[]} */ ([...document.querySelectorAll('main [data-row]')]);
  const current = rows.indexOf(/** @type {HTMLElement} */ (document.activeElement));
  rows[Math.max(0, Math.min(rows.length - 1, current + step))]?.focus();
}

/** Follows a link, if the page has it. @param {string} selector */
const press = selector => /** @type {HTMLElement | null} */ (document.querySelector(selector))?.click();

/** @type {Record<string, () => void>} */
const KEYS = {
  '/': () =>
    /** @type {HTMLElement | null} */ (
      document.querySelector('[data-filter]') ?? document.querySelector('.find')
    )?.focus(),
  j: () => moveRow(1),
  k: () => moveRow(-1),
  c: copyCommand,
  '[': () => press('[rel=prev]'),
  ']': () => press('[rel=next]'),
  '.': () => press('a.clock.gone'),
  '?': () => {
    app.notice =
      'Ctrl K: search · /: filter · j, k: next and previous row · Enter: open · [, ]: ' +
      'earlier and later change · .: back to live · c: copy the command · Esc: close';
    app.update();
  },
};

document.addEventListener('keydown', event => {
  if ((event.ctrlKey || event.metaKey) && event.key === 'k') {
    event.preventDefault();
    return openPalette();
  }
  const target = /** @type {Element} */ (event.target);
  const isTyping = target.closest('input, textarea, select, dialog');
  // From the filter to the first row.
  if (event.key === 'Enter' && target.matches('[data-filter]')) return moveRow(1);
  const action = KEYS[event.key];
  if (isTyping || !action || event.ctrlKey || event.metaKey || event.altKey) return;
  event.preventDefault();
  action();
});

/** @param {any} overview */
function receive(overview) {
  const isFirst = !app.overview;
  app.overview = overview;
  app.receivedAt = Date.now();
  if (!document.hidden) app.update();
  if (isFirst) refresh();
  else if (overview.features && !document.hidden) refreshUsage();
}

/** Delays work that would compete with the first drawing. Hidden tabs draw nothing. @param {() => unknown} work */
const afterDrawing = work =>
  drawn.then(() => (document.hidden ? work() : requestAnimationFrame(() => setTimeout(work))));
let markDrawn = () => {};
/** @type {Promise<void>} */ const drawn = new Promise(resolve => {
  markDrawn = resolve;
});

async function readSession() {
  try {
    app.session = await call('/api/v1/session');
  } catch {
    setTimeout(readSession, 2000);
    return;
  }
  app.update();
  if (app.session?.mustLogIn) return;
  // The first event repeats the overview.
  afterDrawing(() => follow(receive));
  // Shows the age of the state if the stream breaks.
  setInterval(() => {
    if (app.overview && Date.now() - app.receivedAt > OUTDATED_MS) app.update();
  }, 1000);
}

async function begin() {
  // `index.html` has requested both already. If the overview fails, the stream sends it later.
  const session = readSession();
  const overview = call('/api/v1/overview').then(
    first => {
      if (!app.overview) receive(first);
    },
    () => {},
  );
  // So the page is drawn once, and requests its data once.
  const limit = new Promise(resolve => setTimeout(resolve, FIRST_WAIT_MS));
  await Promise.race([Promise.all([session, overview]), limit]);
  const page = (app.page = currentPage());
  if (page.loads === 'later') afterDrawing(refresh);
  // The console has asked the browser to request the rows of a list, too.
  else if (page.loads === 'first') await Promise.race([refresh(), limit]);
  else refresh();
  markDrawn();
  keepTablesFitted();
  // A frame would come later.
  show();
}

begin();
