// @ts-check
/** The pages that the navigation and the search list. */
import { call } from './api.js';
import { app, atMostEvery, resource } from './state.js';

/** @type {{heading: string, pages: [path: string, name: string][]}[]} */
const SECTIONS = [
  {
    heading: '',
    pages: [
      ['/', 'Overview'],
      ['/topics', 'Topics'],
      ['/groups', 'Groups'],
      ['/schemas', 'Schemas'],
      ['/clients', 'Clients'],
      ['/jobs', 'Jobs'],
      ['/keys', 'Keys'],
      ['/transactions', 'Transactions'],
    ],
  },
  {
    heading: 'Cluster',
    pages: [
      ['/brokers', 'Brokers'],
      ['/quorum', 'Quorum'],
      ['/settings', 'Settings'],
      ['/moves', 'Moves'],
      ['/mirrors', 'Mirrors'],
      ['/tiers', 'Tiers'],
    ],
  },
  {
    heading: 'Access',
    pages: [
      ['/users', 'Users'],
      ['/permissions', 'Permissions'],
      ['/quotas', 'Quotas'],
      ['/audit', 'Audit log'],
    ],
  },
  {
    heading: 'History',
    pages: [
      ['/timeline', 'Timeline'],
      ['/logs', 'Logs'],
      ['/drills', 'Drills'],
    ],
  },
];

/** The pages by section. Only the console of a local cluster has drills. */
export const sections = () =>
  SECTIONS.map(({ heading, pages }) => ({
    heading,
    pages: pages.filter(([path]) => path !== '/drills' || app.session?.isLocal).map(([path, name]) => ({ path, name })),
  }));

export const allPages = () => sections().flatMap(section => section.pages);

const STORE_PAUSE_MS = 30000;

/** The overview does not cover the key-value store, which also contains the mirrors. */
const mirrors = resource(async () => (await call('/api/v1/kv/keys?prefix=_mirrors/&limit=1')).keys.length);
const keys = resource(async () => /** @type {number} */ ((await call('/api/v1/kv/status')).keys));

export const refreshUsage = atMostEvery(STORE_PAUSE_MS, async () => {
  const before = keys.data ?? 0;
  await keys.refresh();
  // The audit log records each refusal, so this request is not repeated without a reason.
  if ((keys.data ?? 0) !== before) await mirrors.refresh();
});

/** Pages stay in the navigation after a visit, so that its entries do not move. */
const visited = new Set();

/** Whether a page belongs in the sidebar. Those of unused features do not. @param {string} path */
export function isListed(path) {
  if (app.page?.section === path) visited.add(path);
  const { overview, session } = app;
  const isSecure = Boolean(session?.user);
  const features = overview?.features ?? {};
  /** @type {Record<string, unknown>} */ const used = {
    '/schemas': features.schemas,
    '/jobs': features.jobs,
    '/keys': keys.data,
    '/transactions': features.transactions,
    '/moves': features.moves,
    '/mirrors': mirrors.data,
    '/tiers': features.tiers,
    '/users': isSecure || features.users,
    '/permissions': isSecure || features.permissions,
    '/quotas': features.quotas,
    '/audit': features.audit,
  };
  // Without the whole metadata, any feature can be in use.
  return !(path in used) || Boolean(used[path]) || visited.has(path) || (isSecure && overview?.features === null);
}
