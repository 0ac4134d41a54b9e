// @ts-check
/** All events in one list: changes of the metadata with their authors, elections and rebalances. */
import { html, nothing, repeat } from './view.js';
import { call, query } from './api.js';
import { app, atMostEvery, openForm, read, resource } from './state.js';
import { restoreSettings } from './settings.js';
import { failure } from './refusal.js';
import { exact, moment, parseMoment, utc } from './format.js';
import { heading, mark } from './charts.js';
import { awaitsVerdict, eventSource, laggingGroups, mergeRebalances, readHistory, rebalanceEvent } from './events.js';
import { HOUR_MS, throughputChart } from './throughput.js';

/** @typedef {import('./events.js').Event} Event */

export const PAGE_SIZE = 100;
/** Rebalances are in the logs, which cost more to read than the metadata. */
const LOGS_INTERVAL_MS = 30000;

/** The latest rebalances of all groups. @returns {Promise<Event[]>} */
export const rebalances = async () =>
  (await call(`/api/v1/logs${query({ level: 'INFO', text: 'group.generation' })}`)).lines.flatMap(rebalanceEvent);

/** @param {Event} event */
export const eventText = ({ state, text, path }) =>
  html`<span class="say"
    >${state === 'ok' ? nothing : mark(state)}${path ? html`<a data-row href=${path}>${text}</a>` : text}</span
  >`;

const authorOf = (/** @type {Event} */ event) => event.author.replace('User:ANONYMOUS at ', '');
const pastPath = (/** @type {Event} */ { version, time }) =>
  `/timeline${query(version ? { version } : { at: Math.ceil(time) })}`;

/** The drills and benchmarks whose details are open, by their times. @type {Set<number>} */ const expanded = new Set();

/** @param {Event} event */
function detailsButton({ time, details }) {
  if (!details?.length) return nothing;
  const toggle = () => {
    if (!expanded.delete(time)) expanded.add(time);
    app.update();
  };
  return html`<button class="plain link" aria-expanded=${String(expanded.has(time))} @click=${toggle}>
    Details
  </button> `;
}

/**
 * A table of events. Each time is a link to the cluster after its event.
 * @param {Event[]} events
 * @param {Event} [selected]
 * @param {(event: Event) => void} [select] Shows the differences of a change of settings.
 */
export function eventTable(events, selected, select) {
  const rows = events.flatMap(event => [
    { event, isPart: false },
    ...(expanded.has(event.time) ? (event.details ?? []) : []).map(part => ({ event: part, isPart: true })),
  ]);
  return html`<table class="history">
    <thead>
      <tr>
        <th>Time</th>
        <th>Event</th>
        <th class="wide">By</th>
      </tr>
    </thead>
    <tbody>
      ${repeat(
        rows,
        ({ event }, i) => `${event.firstVersion ?? event.path} ${i}`,
        ({ event, isPart }) => {
          const { time, note, version, settings } = event;
          const action =
            !settings || isPart
              ? nothing
              : select
                ? html` <button class="plain link" @click=${() => select(event)}>Diff</button>`
                : html` <button class="plain link" @click=${() => openForm(restoreSettings(event))}>Undo…</button>`;
          return html`<tr class=${event === selected ? 'sel' : isPart ? 'part' : ''}>
            <td class="when">
              <a
                href=${pastPath(event)}
                title=${`The cluster after this event, ${utc(time)}${version ? `, version ${exact(version)}` : ''}`}
                >${moment(time)}</a
              >
            </td>
            <td class="wrap">
              ${eventText(event)} <span class="faint">${note}</span> ${detailsButton(event)}${action}
            </td>
            <td class="dim wide">${authorOf(event)}</td>
          </tr>`;
        },
      )}
    </tbody>
  </table>`;
}

/** The settings before and after a change. @param {Event} event */
export function settingsDiff(event) {
  const line = (
    /** @type {string} */ kind,
    /** @type {string} */ sign,
    /** @type {string} */ name,
    /** @type {string | null} */ value,
  ) =>
    html`<li class=${kind}>
      <span>${sign}</span><span>${name} <b>${value ?? 'default'}</b></span>
    </li>`;
  return html`<h2>${event.text}</h2>
    <p class="dim">At ${moment(event.time)} by ${authorOf(event)}, version ${exact(event.version)}</p>
    <ul class="diff">
      ${event.settings?.map(({ name, before, after }) =>
        before === after
          ? line('same', '', name, after)
          : [line('removed', '−', name, before), line('added', '+', name, after)],
      )}
    </ul>
    <p class="buttons">
      <button @click=${() => openForm(restoreSettings(event))}>Undo…</button>${
        event.path
          ? html`<a class="button" href=${event.path + (event.path.startsWith('/topics/') ? '?tab=settings' : '')}
              >Current settings</a
            >`
          : nothing
      }
    </p>`;
}

/** Asks for a moment, and opens a page at that time. */
export const momentForm = (path = '/timeline') =>
  html`<form
    class="moment"
    @submit=${(/** @type {any} */ event) => {
      event.preventDefault();
      const time = parseMoment(event.target.elements.at.value, app.overview?.time ?? Date.now());
      if (time) return app.go(`${path}?at=${time}`);
      app.notice = 'Enter a time, such as 12:03 or 2026-12-01 12:03.';
      app.update();
    }}
  >
    <label>What happened at <input name="at" placeholder="12:03" autocomplete="off" required /></label
    ><button>Show</button>
  </form>`;

/** @param {string} current The path of the page. */
export const historyTabs = current =>
  html`<nav class="tabs" aria-label="Parts of the history">
    ${Object.entries({ '/timeline': 'Events', '/report': 'Report' }).map(
      ([path, name]) => html`<a href=${path} aria-current=${path === current ? 'page' : nothing}>${name}</a>`,
    )}
  </nav>`;

/** The last event that matters, in a sentence. A drill matters only if it has failed. @param {Event[]} events */
function headline(events) {
  const event = events.find(it => !it.isRoutine && (!it.workload || it.state !== 'ok'));
  return event ? `Last event at ${moment(event.time)}: ${event.text}.` : 'Timeline';
}

/**
 * @param {URLSearchParams} [search] `before` and `until` select an older page, by version and by time.
 * @returns {import('./state.js').Page}
 */
export function timelinePage(search) {
  const parameters = { limit: PAGE_SIZE, before: search?.get('before') };
  const until = Number(search?.get('until')) || Infinity;
  let filter = '';
  /** The version of the change in the panel. @type {number | undefined} */
  let chosen;
  const changes = resource(async () => ({ version: app.overview?.version, ...(await readHistory(parameters)) }));
  const source = eventSource();
  const chart = throughputChart(HOUR_MS);
  const groups = resource(async () => mergeRebalances(await rebalances()));
  const refreshGroups = atMostEvery(LOGS_INTERVAL_MS, groups.refresh);
  return {
    title: 'Timeline',
    section: '/timeline',
    interval: 2000,
    async refresh() {
      const isOutdated =
        changes.error ||
        !changes.data ||
        changes.data.version !== app.overview?.version ||
        awaitsVerdict(changes.data.events);
      // A process that does not respond delays the logs, so the next refresh does not wait for them.
      refreshGroups();
      await Promise.all([isOutdated && changes.refresh(), chart.refresh(), source.refresh()]);
    },
    command: () => read(`/api/v1/timeline${query(parameters)}`, `dmq metadata history --limit ${PAGE_SIZE}`),
    view() {
      const { data, error } = changes;
      const oldest = data?.next ? data.events.at(-1)?.time : undefined;
      const events = source.merge(data?.events ?? [], [groups.data ?? [], laggingGroups()], oldest, until);
      const shown = events.filter(({ text, note, author }) =>
        `${text} ${note} ${author}`.toLowerCase().includes(filter.toLowerCase()),
      );
      const selected = shown.find(it => it.settings && it.version === chosen) ?? shown.find(it => it.settings);
      const select = (/** @type {Event} */ event) => {
        chosen = event.version;
        app.update();
        document.querySelector('.with-panel > aside')?.scrollIntoView({ block: 'nearest' });
      };
      return html`<section class="answer">
          <div class="acts">${momentForm()}</div>
          ${heading(headline(events))}
          <p>Select a time in the list or in the chart to see the cluster at that moment.</p>
        </section>
        ${historyTabs('/timeline')}${chart.view(events)}${failure(error)}
        <div class=${selected ? 'with-panel' : ''}>
          <section>
            <div class="head">
              <h2>Events</h2>
              <input
                class="right"
                data-filter
                type="search"
                aria-label="Filter the events"
                placeholder="Filter by text or author"
                spellcheck="false"
                @input=${(/** @type {any} */ event) => {
                  filter = event.target.value;
                  app.update();
                }}
              />
            </div>
            ${
              shown.length
                ? eventTable(shown, selected, select)
                : error
                  ? nothing
                  : html`<p class="dim">${data ? 'No event matches.' : 'Loading…'}</p>`
            }
            ${
              data?.next
                ? html`<p class="buttons">
                    <a class="button" href=${`/timeline${query({ before: data.next, until: oldest })}`}
                      >Show older events</a
                    >
                  </p>`
                : nothing
            }
          </section>
          ${selected ? html`<aside class="panel rec" aria-label="Changed settings">${settingsDiff(selected)}</aside>` : nothing}
        </div>`;
    },
  };
}
