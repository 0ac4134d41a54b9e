// @ts-check
/** Events in words. The console's server describes changes of the metadata; this adds elections and consumer groups. */
import { call, path, query } from './api.js';
import { app, resource } from './state.js';
import { count, interleave, logText, moment } from './format.js';
import { elections, milliseconds } from './elections.js';

/**
 * A change of the metadata.
 * @typedef {{version: number, time: number, author: string, kind: string, subject: string, before: any, after: any}}
 * Entry
 */
/**
 * A row of the timeline. `HistoryRow` in the crate `explain` describes the properties for changes of the metadata.
 * @typedef {object} Event
 * @property {number} time
 * @property {string} text
 * @property {string} note
 * @property {'ok' | 'warn' | 'bad'} state
 * @property {string} author
 * @property {string} [path]
 * @property {boolean} [isRoutine]
 * @property {number} [firstVersion]
 * @property {number} [version]
 * @property {Entry} [entry]
 * @property {{name: string, before: string | null, after: string | null}[]} [settings]
 * @property {'drill' | 'benchmark'} [workload]
 * @property {{startedAt: number, endedAt: number, nodes: number[]}} [drill]
 * @property {Event[]} [details]
 * @property {number} [former] The controller before an election.
 */

/** A drill stores its verdict after its last change, and within this time of its first. */
const DRILL_MS_MAX = 3600e3;

/** Rebalances of a group that follow each other within this time are one row. */
const REBALANCE_GAP_MS = 120e3;

/** @type {Record<string, string>} */ const SECTIONS = {
  topic: 'topics',
  broker: 'brokers',
  group: 'groups',
  user: 'users',
};

/** Adds the path of the subject's page. @param {any} row @returns {Event} */
function withLink(row) {
  const [, kind, name] = /^(\w+):(.+)$/s.exec(row.subject ?? '') ?? [];
  return {
    ...row,
    path: SECTIONS[kind] ? `/${SECTIONS[kind]}${path`/${name}`}` : row.subject === 'cluster' ? '/settings' : undefined,
    details: row.details?.map(withLink),
  };
}

/**
 * Reads changes of the metadata.
 * @param {Parameters<typeof query>[0]} parameters
 * @returns {Promise<{events: Event[], next?: number}>}
 */
export async function readHistory(parameters) {
  const { events, next } = await call(`/api/v1/timeline${query(parameters)}`);
  return { events: events.map(withLink), next };
}

/** Whether events can change without a new version of the metadata. @param {Event[]} [events] */
export const awaitsVerdict = events =>
  Boolean(events?.some(it => it.workload === 'drill' && !it.drill && app.overview?.time - it.time < DRILL_MS_MAX));

/** The groups that are behind now, since their oldest unread record. @returns {Event[]} */
export const laggingGroups = () =>
  (app.overview?.problems ?? [])
    .filter((/** @type {any} */ it) => it.kind === 'GROUP_BEHIND' && it.value != null)
    .map((/** @type {any} */ it) => {
      const [text, ...evidence] = it.text.split('; ');
      return {
        time: app.overview.time - it.value,
        text,
        note: evidence.join('; '),
        state: 'warn',
        author: 'coordinator',
        path: path`/groups/${it.resource?.name ?? it.subject}`,
      };
    });

/** @param {import('./elections.js').Election} election @returns {Event} */
export function electionEvent({ term, leader, former, reason, from, to, hasGap }) {
  // After a transfer, there is no reason.
  const text = !hasGap
    ? `Node ${leader} became the controller`
    : reason
      ? `Controller ${former} failed, node ${leader} took over`
      : `Node ${leader} took over from controller ${former}`;
  const note = hasGap ? `no metadata changes for ${milliseconds(to - from)}` : `term ${term}`;
  return {
    time: from / 1000,
    text,
    note,
    state: hasGap && reason ? 'bad' : 'ok',
    author: `controller:${leader}`,
    path: `/quorum?term=${term}`,
    former,
  };
}

/** A log line about a new generation of a consumer group. @param {any} line @returns {Event[]} */
export function rebalanceEvent(line) {
  // The lines of log files have their fields in the message.
  const found = [...logText(line).matchAll(/ (\w+)=(?:"((?:[^"\\]|\\.)*)"|(\S+))/g)];
  const { group, generation, members } = Object.fromEntries(
    found.map(([, name, quoted, plain]) => [name, quoted?.replace(/\\(["\\])/g, '$1') ?? plain]),
  );
  if (group == null || generation == null) return [];
  const note = `generation ${generation}${members == null ? '' : ` with ${count(Number(members), 'member')}`}`;
  return [
    {
      time: line.time,
      text: `Group ${group} rebalanced`,
      note,
      state: 'ok',
      author: line.process.replace('-', ':'),
      path: path`/groups/${group}`,
      isRoutine: true,
    },
  ];
}

/** Joins the repeated rebalances of each group. @param {Event[]} events The newest is the first. @returns {Event[]} */
export function mergeRebalances(events) {
  /** @typedef {{event: Event, since: number, generations: number}} Series */
  /** @type {Series[]} */ const all = [];
  /** @type {Map<string, Series>} */ const oldest = new Map();
  for (const event of events) {
    let series = oldest.get(event.text);
    if (!series || series.since - event.time > REBALANCE_GAP_MS) {
      all.push((series = { event, since: 0, generations: 0 }));
      oldest.set(event.text, series);
    }
    series.since = event.time;
    series.generations++;
  }
  return all.map(({ event, since, generations }) =>
    generations > 1
      ? { ...event, text: `${event.text} ${generations} times`, note: `since ${moment(since)}; then ${event.note}` }
      : event,
  );
}

/**
 * Joins changes of the metadata with other events. The elections that a drill has caused become its details.
 * @param {Event[]} changes @param {Event[][]} others Each list has the newest event first, and so has the result.
 */
export function mergeEvents(changes, others) {
  const byTime = (/** @type {Event} */ a, /** @type {Event} */ b) => b.time - a.time;
  /** @type {Set<Event>} */ const absorbed = new Set();
  const rows = changes.map(row => {
    const { drill } = row;
    if (!drill) return row;
    const caused = others
      .flat()
      .filter(
        it =>
          it.former != null &&
          drill.nodes.includes(it.former) &&
          it.time >= drill.startedAt &&
          it.time <= drill.endedAt,
      );
    caused.forEach(it => absorbed.add(it));
    return { ...row, details: [...caused, ...(row.details ?? [])].sort(byTime) };
  });
  return interleave([rows, ...others.map(events => events.filter(it => !absorbed.has(it)))], byTime);
}

/** Adds the elections to changes of the metadata. */
export function eventSource() {
  const raft = resource(async () =>
    elections(await call('/api/v1/raft/events')).map(it => ({ term: it.term, event: electionEvent(it) })),
  );
  return {
    async refresh() {
      // The last event of an election can follow its new term.
      if (!raft.data || raft.data[0]?.term !== app.overview?.term) await raft.refresh();
    },
    /**
     * The changes, and the other events between two times.
     * @param {Event[]} changes
     * @param {Event[][]} [others]
     * @returns {Event[]}
     */
    merge: (changes, others = [], from = 0, to = Infinity) =>
      mergeEvents(
        changes,
        [(raft.data ?? []).map(it => it.event), ...others].map(events =>
          events.filter(it => it.time >= from && it.time < to),
        ),
      ),
  };
}
