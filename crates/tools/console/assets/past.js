// @ts-check
/** The cluster at a moment of the past. */
import { html, nothing } from './view.js';
import { call, path, query } from './api.js';
import { read, resource } from './state.js';
import { count, exact, moment, names, shell, utc } from './format.js';
import { mark } from './charts.js';
import { HOUR_MS, throughputChart } from './throughput.js';
import { eventSource, laggingGroups, readHistory } from './events.js';
import { defects } from './topic.js';
import { eventTable, eventText, momentForm, PAGE_SIZE, rebalances, settingsDiff } from './timeline.js';

const TOPICS_MAX = 200;
/** The number of events in the list before the moment, and after it. */
const EVENTS_MAX = 10;
/** People name a minute, so events this close to the moment answer their question. */
const NEAR_MS = 60000;
const NEAR_MAX = 3;

/** The topics that differ from today, or had a problem. @param {any[]} then @param {any[]} now */
export function topicChanges(then, now) {
  const today = new Map(now.map(topic => [topic.topicName, topic]));
  const rows = [];
  for (const topic of then) {
    const { topicName: name, partitions, configs } = topic;
    const current = today.get(name);
    today.delete(name);
    const { offline, lacking } = defects(partitions);
    const notes = [];
    if (offline) notes.push(`${count(offline, 'partition')} without a leader`);
    if (lacking) notes.push(`${count(lacking, 'partition')} with missing replicas`);
    if (!current || current.topicId !== topic.topicId) notes.push('deleted since');
    else {
      if (current.partitions.length !== partitions.length)
        notes.push(`${count(partitions.length, 'partition')}, now ${current.partitions.length}`);
      const settings = Object.keys({ ...configs, ...current.configs })
        .filter(setting => configs[setting] !== current.configs[setting])
        .sort();
      if (settings.length) notes.push(`${names(settings)} changed since`);
    }
    if (notes.length) rows.push({ name, state: offline ? 'bad' : lacking ? 'warn' : 'ok', note: notes.join('; ') });
  }
  for (const name of today.keys()) rows.push({ name, state: 'ok', note: 'created since' });
  return rows;
}

/**
 * The most important events near a moment, the oldest first. Those of the following minute come before earlier ones.
 * @param {import('./events.js').Event[]} events The newest first. @param {number} at
 */
export function eventsNear(events, at) {
  const rank = (/** @type {import('./events.js').Event} */ it) =>
    (it.time >= at ? 0 : 3) + ['bad', 'warn', 'ok'].indexOf(it.state);
  const near = events.filter(it => !it.isRoutine && Math.abs(it.time - at) < NEAR_MS);
  near.sort((a, b) => rank(a) - rank(b) || Math.abs(a.time - at) - Math.abs(b.time - at));
  return near.slice(0, NEAR_MAX).sort((a, b) => events.indexOf(b) - events.indexOf(a));
}

/**
 * The index of the last event before a moment, or -1. For changes, the version decides.
 * @param {import('./events.js').Event[]} events The newest first. @param {number} version @param {number} at
 */
export const lastEvent = (events, version, at) =>
  events.findIndex(it => (it.firstVersion ? it.firstVersion <= version : it.time <= at));

/** @param {any[]} brokers @param {ReturnType<typeof topicChanges>} topics @param {number} at */
const statePanel = (brokers, topics, at) =>
  html`<h3>Brokers</h3>
    <table>
      <tbody>
        ${brokers.map(
          it =>
            html`<tr>
              <td>
                <a data-row href=${`/brokers/${it.brokerId}?at=${at}`}><b>${it.brokerId}</b></a>
              </td>
              <td><span class="say">${mark(it.status === 'ONLINE' ? 'ok' : 'bad')}${it.status}</span></td>
              <td class="num dim">led ${count(it.leaderPartitions, 'partition')}</td>
            </tr>`,
        )}
      </tbody>
    </table>
    ${
      topics.length
        ? html`<h3>Topics with problems or later changes</h3>
            <ul class="why">
              ${topics.slice(0, TOPICS_MAX).map(
                ({ name, state, note }) =>
                  html`<li>
                    ${mark(/** @type {any} */ (state))}
                    <div><a data-row href=${path`/topics/${name}?at=${at}`}>${name}</a><small>${note}</small></div>
                  </li>`,
              )}
            </ul>`
        : nothing
    }
    ${topics.length > TOPICS_MAX ? html`<p class="faint">and ${exact(topics.length - TOPICS_MAX)} more</p>` : nothing}`;

/** @param {URLSearchParams} search `version` or `at` @returns {import('./state.js').Page} */
export function pastPage(search) {
  const version = search.get('version');
  const at = search.get('at');
  const parameters = query(version ? { version } : { at });
  const image = resource(async () => {
    const then = await call(`/api/v1/metadata/cluster${parameters}`);
    const before = then.version + 1;
    const [now, [last], { events: earlier }, { events: later }] = await Promise.all([
      call('/api/v1/metadata/topics'),
      call(`/api/v1/metadata/history${query({ before, limit: 1 })}`),
      readHistory({ before, limit: PAGE_SIZE }),
      readHistory({ since: then.version, limit: PAGE_SIZE }),
    ]);
    // A drill that was running at that time is in both lists.
    const isRepeated = (/** @type {import('./events.js').Event} */ { drill }) =>
      drill && earlier.some(it => it.drill?.startedAt === drill.startedAt);
    return {
      then,
      last,
      next: later[0]?.version,
      changes: [...later.filter(it => !isRepeated(it)).reverse(), ...earlier],
      topics: topicChanges(then.topics, now),
    };
  });
  const time = () => (at ? Number(at) : image.data?.last?.time);
  const when = () => {
    const known = time();
    return known ? moment(known) : `version ${exact(Number(version))}`;
  };
  const chart = throughputChart(HOUR_MS);
  const source = eventSource();
  const groups = resource(rebalances);
  return {
    title: 'The past',
    section: '/timeline',
    parent: '/timeline',
    moment: time,
    // The past does not change.
    refresh: async () => {
      if (!image.data) await Promise.all([image, chart, source, groups].map(part => part.refresh()));
    },
    command: () =>
      read(`/api/v1/metadata/cluster${parameters}`, `dmq metadata show --at ${shell(version ?? utc(Number(at)))}`),
    view() {
      const { data, error } = image;
      const acts = html`<div class="acts">
        ${momentForm()}<a class="button main" href="/timeline">Back to live</a>
      </div>`;
      if (!data)
        return html`<section class="answer">
          ${acts}
          <h1>The cluster at ${when()}</h1>
          <p role="status">${error?.message ?? 'Restoring the metadata…'}</p>
        </section>`;
      const {
        then: { brokers, topics, totalPartitions, version: restored },
        next,
        topics: rows,
      } = data;
      const shown = time() ?? 0;
      const online = brokers.filter((/** @type {any} */ it) => it.status === 'ONLINE').length;
      const offline = topics
        .flatMap((/** @type {any} */ it) => it.partitions)
        .filter((/** @type {any} */ it) => it.leader == null).length;
      const events = source.merge(data.changes, [groups.data ?? [], laggingGroups()]);
      const near = eventsNear(events, shown);
      const last = lastEvent(events, restored, shown);
      const place = last < 0 ? events.length : last;
      return html`<section class="answer">
          ${acts}
          <h1>
            At ${when()}, ${online} of ${count(brokers.length, 'broker')} were
            online${offline ? ` and ${count(offline, 'partition')} had no leader` : ''}.
          </h1>
          ${
            near.length
              ? html`<ul class="problems" aria-label="Events near this time">
                  ${near.map(
                    it =>
                      html`<li>
                        <span class="dim">${moment(it.time)}</span>
                        <p>${eventText(it)} <span class="dim">${it.note}</span></p>
                      </li>`,
                  )}
                </ul>`
              : html`<p>Nothing failed or changed within a minute of this time.</p>`
          }
        </section>
        ${chart.view(events, shown)}
        <div class="with-panel">
          <section>
            <h2>Events before and after</h2>
            ${eventTable(events.slice(Math.max(0, place - EVENTS_MAX), place + EVENTS_MAX), events[last])}
          </section>
          <aside class="panel rec" aria-label="The cluster at that time">
            ${
              events[last]?.settings
                ? html`${settingsDiff(events[last])}
                    <hr />`
                : nothing
            }
            <h2>The cluster at ${when()}</h2>
            <p class="dim">
              ${count(topics.length, 'topic')} with ${count(totalPartitions, 'partition')}, version ${exact(restored)}.
            </p>
            ${statePanel(brokers, rows, shown)}
            <p class="buttons">
              ${
                data.last
                  ? html`<a class="button" rel="prev" href=${`/timeline?version=${data.last.version - 1}`}
                      >One change earlier</a
                    >`
                  : nothing
              }
              ${next ? html`<a class="button" rel="next" href=${`/timeline?version=${next}`}>Later</a>` : nothing}<a
                class="button"
                href=${`/logs?until=${shown}`}
                >Logs</a
              >
            </p>
          </aside>
        </div>`;
    },
  };
}
