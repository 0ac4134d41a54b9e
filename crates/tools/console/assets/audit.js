// @ts-check
/** The audit log: refusals, changes and logins. */
import { html, nothing, repeat } from './view.js';
import { ApiError, call, path, query } from './api.js';
import { app, openForm, read, resource } from './state.js';
import { mark } from './charts.js';
import { capital, count, exact, interleave, moment, parseMoment, shell, utc } from './format.js';
import { control, grantMissing, readPolicy, securityNote, userName, word } from './grants.js';
import { failure, isRefused, withCode, withoutData } from './refusal.js';

const AUDIT = '/api/v1/lists/audit';
/** A page keeps at most this number of entries. */
const ENTRIES_MAX = 1000;
/**
 * The parameter, and the pattern that selects the same lines of `dmq audit`.
 * @type {Record<string, [string, string]>}
 */
const KINDS = {
  'all but logins': ['notable', "-v '  LOGIN  '"],
  refusals: ['refusals', "-E '_REFUSED|_REPORTED'"],
  changes: ['changes', 'CHANGE'],
  logins: ['logins', 'LOGIN'],
  all: ['all', ''],
};
/** @type {Record<string, number>} */
const PERIODS = { '15m': 900_000, '1h': 3_600_000, '24h': 86_400_000, '7d': 604_800_000, '90d': 7_776_000_000 };
/** @type {Record<string, ['ok' | 'warn' | 'bad' | 'off', string]>} */
const ACTIVITIES = {
  LOGIN: ['off', 'Logged in'],
  LOGIN_REFUSED: ['bad', 'Login refused:'],
  REQUEST_REFUSED: ['bad', 'Refused:'],
  REQUEST_REPORTED: ['warn', 'Would be refused:'],
  ENTRIES_LOST: ['warn', 'Entries lost:'],
};

/**
 * @typedef {{offset: number, time: number, count: number, activity: string, user: string, address: string | null,
 * message: string, version: number | null,
 *   missing: import('./grants.js').Missing | null}} Entry
 */

/** @param {Entry} entry */
const isRefusal = ({ activity }) => /_REFUSED|_REPORTED/.test(activity);
/** The number of refused requests and logins. @param {Entry[]} entries */
export const refusalsIn = entries => entries.filter(isRefusal).reduce((sum, entry) => sum + entry.count, 0);

/**
 * The entries that match a filter. Each refresh reads only the new part of the log.
 * @param {{user: string, kind: string, since: number, until?: number}} filter
 */
export function auditLog(filter) {
  const url = (/** @type {Record<string, number | undefined>} */ position = {}) =>
    `${AUDIT}${query({ ...filter, ...position })}`;
  /** @type {{entries: Entry[], end: number, older: number | null} | undefined} */ let known;
  let wantsOlder = false;
  async function extend() {
    const last = known;
    if (last && wantsOlder && last.older !== null) {
      wantsOlder = false;
      const { entries, older } = await call(url({ before: last.older }));
      return (known = { ...last, entries: [...last.entries, ...entries].slice(-ENTRIES_MAX), older });
    }
    const page = await call(url({ after: last?.end }));
    if (!last) return (known = /** @type {NonNullable<typeof known>} */ (page));
    // If more has arrived than one response covers, the list would have a gap.
    const all = page.older === null ? [...page.entries, ...last.entries] : page.entries;
    const older = all.length > ENTRIES_MAX ? all[ENTRIES_MAX].offset + 1 : (page.older ?? last.older);
    return (known = { entries: all.slice(0, ENTRIES_MAX), end: page.end, older });
  }
  // Each request continues the result of the previous one, so they must not overlap.
  /** @type {Promise<unknown>} */ let previous = Promise.resolve();
  const log = resource(() => (previous = previous.then(extend, extend)));
  return Object.assign(log, {
    url,
    readOlder() {
      wantsOlder = true;
      return log.refresh();
    },
  });
}

/** Whether the error means that the cluster has no audit log. @param {ApiError | null} error */
export const hasNoLog = error => error?.code === 'UNKNOWN_TOPIC';

/**
 * Changes keep the order in which they took effect. Processes send the other entries with a delay.
 * @param {Entry[]} entries
 */
function newestFirst(entries) {
  const byTime = (/** @type {Entry} */ a, /** @type {Entry} */ b) => b.time - a.time;
  return interleave(
    [entries.filter(it => it.activity === 'CHANGE'), entries.filter(it => it.activity !== 'CHANGE').sort(byTime)],
    byTime,
  );
}

/**
 * Combines the refusals and logins that differ only in their time, within periods of this length.
 * @param {Entry[]} entries
 */
export function combined(entries, periodMs = Infinity) {
  /** @type {Map<string, Entry>} */ const found = new Map();
  for (const entry of newestFirst(entries)) {
    const key = JSON.stringify([
      entry.activity,
      entry.user,
      entry.address,
      entry.message,
      entry.activity.endsWith('CHANGE') ? entry.offset : Math.floor(entry.time / periodMs),
    ]);
    const newest = found.get(key);
    found.set(key, newest ? { ...newest, count: newest.count + entry.count } : entry);
  }
  return [...found.values()];
}

/** @param {Entry} entry */
function actions({ user, missing, address, version }) {
  if (version) return html`<a class="link" href=${`/timeline?version=${version}`}>Details</a>`;
  if (!missing) return nothing;
  const question = {
    tab: 'why',
    user: userName(user),
    operation: word(missing.operation),
    resource: word(missing.resourceType),
    name: missing.name,
    host: address,
  };
  // An ACL for ANONYMOUS would apply to each client without a login.
  return html`<a class="link" href=${`/permissions${query(question)}`}>Why?</a> ${
      user === 'User:ANONYMOUS'
        ? nothing
        : html`<button
            class="plain link"
            @click=${() => openForm(grantMissing(userName(user), missing, address ?? ''))}
          >
            Allow…
          </button>`
    }`;
}

/** @param {Entry[]} entries @param {boolean} hasUsers */
export function entryTable(entries, hasUsers) {
  const user = (/** @type {string} */ name) =>
    name.startsWith('User:') ? html`<a href=${path`/users/${userName(name)}`}>${userName(name)}</a>` : name;
  const row = (/** @type {Entry} */ entry) => {
    const [state, prefix] = ACTIVITIES[entry.activity] ?? ['ok', ''];
    return html`<tr>
      <td class="dim when" title=${utc(entry.time)}>${moment(entry.time)}</td>
      ${hasUsers ? html`<td class="cut wide">${user(entry.user)}</td>` : nothing}
      <td class="wrap">
        <span class="say"
          >${mark(state)}<span
            >${hasUsers ? html`<b class="narrow">${user(entry.user)} </b>` : nothing}${prefix}
            ${withCode(entry.message)}${entry.count > 1 ? html` <span class="faint">${exact(entry.count)} times</span>` : nothing}</span
          ></span
        >
      </td>
      <td class="dim wide">${entry.address}</td>
      <td class="actions">${actions(entry)}</td>
    </tr>`;
  };
  return entries.length
    ? html`<table class="audit">
        <thead>
          <tr>
            <th>Time</th>
            ${hasUsers ? html`<th class="wide">User</th>` : nothing}
            <th>Event</th>
            <th class="wide">From</th>
            <th><span class="hidden">Actions</span></th>
          </tr>
        </thead>
        <tbody>
          ${repeat(entries, it => it.offset, row)}
        </tbody>
      </table>`
    : nothing;
}

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function auditPage(search) {
  const choice = (/** @type {string} */ name, /** @type {object} */ options, /** @type {string} */ otherwise) =>
    Object.keys(options).find(it => it === search.get(name)) ?? otherwise;
  const values = {
    user: search.get('user') ?? '',
    kind: choice('kind', KINDS, 'all but logins'),
    period: choice('period', PERIODS, '24h'),
    until: search.get('until') ?? '',
  };
  const now = () => app.overview?.time ?? Date.now();
  const until = () => parseMoment(values.until, now()) || undefined;
  const select = () =>
    auditLog({
      user: values.user.trim(),
      kind: KINDS[values.kind][0],
      since: (until() ?? now()) - PERIODS[values.period],
      until: until(),
    });
  let log = select();
  let wasRead = false;
  const policy = resource(readPolicy);
  async function refresh() {
    await log.refresh();
    wasRead ||= Boolean(log.data);
    if (hasNoLog(log.error)) await policy.refresh();
  }
  const changed = () => {
    history.replaceState(null, '', `/audit${query(values)}`);
    log = select();
    refresh();
    app.update();
  };
  return {
    title: 'Audit log',
    section: '/audit',
    interval: 3000,
    refresh,
    command() {
      const end = until();
      const user = values.user.trim();
      const greps = [KINDS[values.kind][1], user && `-F ${shell(`  User:${user}  `)}`]
        .filter(Boolean)
        .map(it => ` | grep ${it}`);
      return read(
        log.url(),
        `dmq audit --since ${end ? utc(end - PERIODS[values.period]) : values.period}${greps.join('')}`,
      );
    },
    view() {
      const { data, error } = log;
      if (hasNoLog(error)) {
        return html`<section class="answer">
            <h1>This cluster has no audit log.</h1>
            <p>
              The log records logins, refusals and changes as soon as the cluster checks permissions.
              <a class="link" href="/timeline">The timeline</a> shows all changes of the metadata.
            </p>
          </section>
          ${securityNote(policy.data?.authorization)}`;
      }
      if (!data && (!wasRead || isRefused(error))) return withoutData('Audit log', error);
      const entries = data?.entries ?? [];
      const refusals = refusalsIn(entries);
      const end = until();
      const period = end ? `in the ${values.period} before ${moment(end)}` : `in the last ${values.period}`;
      const amount = refusals
        ? count(refusals, 'refusal')
        : entries.length === 1
          ? '1 entry'
          : `${exact(entries.length)} entries`;
      const headline = entries.length
        ? capital(`${data?.older == null ? '' : 'at least '}${amount} ${period}.`)
        : data?.older == null
          ? `No entries ${period}.`
          : 'No matches in the latest part of the log.';
      return html`<section class="answer">
          <h1>${data ? headline : 'Audit log'}</h1>
          <p>
            ${
              data || error
                ? 'Logins and refusals appear within a few seconds. Identical ones in the same minute share a row.'
                : 'Loading…'
            }
          </p>
        </section>
        <div class="controls">
          ${control('User', values, 'user', changed, { hint: 'all users' })}${control('Kind', values, 'kind', changed, {
            options: Object.keys(KINDS),
          })}
          ${control('Period', values, 'period', changed, {
            options: Object.keys(PERIODS),
          })}${control('Until', values, 'until', changed, { hint: 'now, or 12:03' })}
        </div>
        ${
          values.until && values.until !== 'now' && !end
            ? html`<p class="t-warn" role="status">Enter a time such as 12:03 or 2026-12-01 12:03.</p>`
            : nothing
        }
        ${failure(error)}${entryTable(combined(entries, 60_000), true)}
        ${data?.older == null ? nothing : html`<p><button @click=${() => log.readOlder()}>Search older entries</button></p>`}`;
    },
  };
}
