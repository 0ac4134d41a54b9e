// @ts-check
/** Everything that has a name, for the search. Each source makes few requests, and fails on its own. */
import { call, path, query } from './api.js';
import { app, resource } from './state.js';
import { userName } from './grants.js';
import { mirrorNames } from './mirrors.js';
import { QUOTAS, clientsOf } from './quotas.js';
import { subjectNames } from './schemas.js';
import { settingNames } from './settings.js';
import { transactionNames } from './transactions.js';
import { USERS, rolesOf } from './users.js';

/** A source keeps at most this number of names. */
const NAMES_MAX = 10_000;
const SUBJECTS_MAX = 100_000;
/** Each queue needs a request for its schedules. */
const QUEUES_WITH_SCHEDULES_MAX = 30;
/** The list of keys contains their values. Later keys are found by their beginning. */
const FIRST_KEYS = 200;
const KEYS_BY_PREFIX = 10;

/** @typedef {{name: string, kind: string, path: string}} Named */
/** @typedef {{label: string, names: ReturnType<typeof resource<Named[]>>}} Source */

/** @param {string} label @param {() => Promise<Named[]>} load @returns {Source} */
const source = (label, load, limit = NAMES_MAX) => ({
  label,
  names: resource(async () => (await load()).slice(0, limit)),
});
/** @param {string} kind @param {string} page @param {string[]} all */
const filtering = (kind, page, all) =>
  [...new Set(all)].map(name => ({ name, kind, path: `${page}${query({ filter: name })}` }));

/** @param {string} prefix @param {number} limit @returns {Promise<Named[]>} */
const keys = async (prefix, limit) =>
  (await call(`/api/v1/kv/keys${query({ prefix, limit })}`)).keys.map((/** @type {{key: string}} */ { key }) => ({
    name: key,
    kind: 'key',
    path: `/keys${query({ prefix: key })}`,
  }));

async function users() {
  /** @type {import('./users.js').User[]} */ const all = await call(USERS);
  const pageOf = (/** @type {string} */ user) => path`/users/${userName(user)}`;
  return [
    ...all.map(user => ({ name: userName(user.name), kind: 'user', path: pageOf(user.name) })),
    ...filtering('role', '/users', all.flatMap(rolesOf)),
    ...all.flatMap(user =>
      user.tokens.map(({ name }) => ({ name, kind: `token of ${userName(user.name)}`, path: pageOf(user.name) })),
    ),
  ];
}

const queues = source('queues', async () =>
  (await call('/api/v1/queues')).map((/** @type {{name: string}} */ { name }) => ({
    name,
    kind: 'queue',
    path: path`/jobs/${name}`,
  })),
);
const schedules = source('schedules', async () => {
  /** @type {Named[]} */ const found = [];
  /** @type {unknown} */ let failure;
  // One after another, so that the browser has connections left for the other sources.
  for (const queue of (queues.names.data ?? []).slice(0, QUEUES_WITH_SCHEDULES_MAX)) {
    const list = await call(path`/api/v1/queues/${queue.name}/schedules`).catch(error => {
      failure = error;
      return [];
    });
    found.push(
      ...list.map((/** @type {{name: string}} */ { name }) => ({
        name,
        kind: `schedule of ${queue.name}`,
        path: `${queue.path}?tab=schedules`,
      })),
    );
  }
  if (failure && !found.length) throw failure;
  return found;
});
const firstKeys = source('keys', () => keys('', FIRST_KEYS));

/** The sources that are read when the search opens. */
const LISTS = [
  queues,
  firstKeys,
  source('users', users),
  source('mirrors', mirrorNames),
  source('subjects', subjectNames, SUBJECTS_MAX),
  source('settings', async () => (await settingNames()).map(({ name, note, path }) => ({ name, kind: note, path }))),
  source('clients', async () =>
    filtering(
      'client',
      '/clients',
      (await call('/api/v1/connections')).clients.map((/** @type {any} */ it) => it.client.clientId).filter(Boolean),
    ),
  ),
  source('quotas', async () =>
    filtering(
      'quota',
      '/quotas',
      (await call(QUOTAS)).quotas.map((/** @type {any} */ it) => clientsOf(it.entity)),
    ),
  ),
  source('deleted topics', async () =>
    filtering(
      'deleted topic',
      '/topics',
      (await call('/api/v1/metadata/deleted-topics')).map((/** @type {any} */ it) => it.topic.topicName),
    ),
  ),
  source('drills', async () =>
    app.session?.isLocal
      ? (await call('/api/v1/drills')).available.map((/** @type {any} */ { name }) => ({
          name,
          kind: 'drill',
          path: '/drills',
        }))
      : [],
  ),
];

/** The text that the next sources search for. Their lists are too long for a browser. */
let wanted = '';
const observed = source('topics, groups and brokers', async () =>
  (wanted ? await call(`/api/v1/find${query({ filter: wanted })}`) : []).map(
    (/** @type {{kind: string, name: string}} */ { kind, name }) => ({
      name,
      kind,
      path: path`/${`${kind}s`}/${name}`,
    }),
  ),
);
const transactions = source('transactions', async () => (wanted ? transactionNames(wanted) : []));
const laterKeys = source('keys', async () =>
  wanted && firstKeys.names.data?.length === FIRST_KEYS ? keys(wanted, KEYS_BY_PREFIX) : [],
);

const SOURCES = [observed, ...LISTS, schedules, transactions, laterKeys];

/** Reads all lists. Calls `changed` after each of them. @param {() => void} changed */
export function loadNames(changed) {
  const load = (/** @type {Source} */ it) => it.names.refresh().then(changed);
  return Promise.all(
    LISTS.map(async it => {
      await load(it);
      if (it === queues) await load(schedules);
      if (it === firstKeys) await load(laterKeys);
    }),
  );
}

/** Asks the cluster for the names with a text. @param {string} text @param {() => void} changed */
export function searchNames(text, changed) {
  wanted = text;
  return Promise.all([observed, transactions, laterKeys].map(it => it.names.refresh().then(changed)));
}

/** The names that are known so far. A name can occur twice. @returns {Named[]} */
export const knownNames = () => [
  ...SOURCES.flatMap(({ names }) => (names.error ? [] : (names.data ?? []))),
  ...(app.overview?.nodes ?? [])
    .filter((/** @type {any} */ node) => node.nodeId != null)
    .map((/** @type {any} */ node) => ({ name: String(node.nodeId), kind: 'metadata node', path: '/quorum' })),
];

/** The sources whose last request has failed. */
export const failedSources = () => SOURCES.flatMap(({ label, names: { error } }) => (error ? [{ label, error }] : []));
