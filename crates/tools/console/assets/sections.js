// @ts-check
/** The pages that the navigation and the search list. */
import { app } from './state.js';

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
      ['/deleted-topics', 'Deleted topics'],
      ['/report', 'Report'],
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
