// @ts-check
/** All events in one list: changes of the metadata with their authors, elections and rebalances. */
import { html, nothing, repeat } from './view.js';
import { call, query } from './api.js';
import { app, atMostEvery, read, resource } from './state.js';
import { restoreSettings, start } from './actions.js';
import { exact, moment, parseMoment, utc } from './format.js';
import { mark } from './charts.js';
import { eventSource, metadataEvents, rebalanceEvent } from './events.js';
import { HOUR_MS, throughputChart } from './throughput.js';

/** @typedef {import('./events.js').Entry} Entry */
/** @typedef {import('./events.js').Event} Event */

export const PAGE_SIZE = 200;
/** Rebalances are in the logs, which cost more to read than the metadata. */
const LOGS_INTERVAL_MS = 30000;

/**
 * Changes before a version, the newest first. A page never splits the changes of a version.
 * @param {number} limit @param {number} [before] @returns {Promise<{entries: Entry[], isLast: boolean}>}
 */
export async function historyPage(limit, before) {
  /** @type {Entry[]} */ const found = await call(`/api/v1/metadata/history${query({ limit, before })}`);
  if (found.length < limit) return { entries: found, isLast: true };
  const complete = found.filter(entry => entry.version > found[found.length - 1].version);
  return { entries: complete.length ? complete : found, isLast: false };
}

/** The latest rebalances of all groups. @returns {Promise<Event[]>} */
export const rebalances = async () => (await call(`/api/v1/logs${query({ level: 'INFO', text: 'group.generation' })}`)).lines.flatMap(rebalanceEvent);

/** @param {Event} event */
export const eventText = ({ state, text, path }) => html`<span class="say">${state === 'ok' ? nothing : mark(state)}${path ? html`<a data-row href=${path}>${text}</a>` : text}</span>`;

/** A table of events. Each time is a link to the cluster after its event. @param {Event[]} events @param {Event} [selected] */
export const eventTable = (events, selected) => html`<table class="history"><thead><tr><th>Time</th><th>Event</th><th class="wide">By</th></tr></thead>
  <tbody>${repeat(events, (event, i) => `${event.time} ${i}`, event => {
    const { time, note, author, version, entry } = event;
    const undo = entry?.kind.endsWith('CONFIGS_CHANGED') ? restoreSettings(entry) : null;
    return html`<tr class=${event === selected ? 'sel' : ''}>
      <td class="when"><a href=${`/timeline${query(version ? { version } : { at: Math.ceil(time) })}`} title=${`The cluster after this event, ${utc(time)}${version ? `, version ${exact(version)}` : ''}`}>${moment(time)}</a></td>
      <td class="cut" title=${note}>${eventText(event)} ${undo ? html`<button class="plain link" @click=${() => start(undo)}>Undo…</button> ` : nothing}<span class="faint">${note}</span></td>
      <td class="dim wide">${author.replace('User:ANONYMOUS at ', '')}</td></tr>`;
  })}</tbody></table>`;

/** A table of changes of the metadata. @param {Entry[]} entries */
export const changes = entries => eventTable(metadataEvents(entries));

/** Asks for a moment, and opens a page at that time. */
export const momentForm = (path = '/timeline') => html`<form class="moment" @submit=${(/** @type {any} */ event) => {
  event.preventDefault();
  const time = parseMoment(event.target.elements.at.value, app.overview?.time ?? Date.now());
  if (time) return app.go(`${path}?at=${time}`);
  app.notice = 'Enter a time, such as 12:03 or 2026-12-01 12:03.';
  app.update();
}}><label>What happened at <input name="at" placeholder="12:03" autocomplete="off" required></label><button>Show</button></form>`;

/** The last event that matters, in a sentence. @param {Event[]} events */
function headline(events) {
  const event = events.find(it => !it.isRoutine);
  return event ? `Last event at ${moment(event.time)}: ${event.text}.` : 'Timeline';
}

/** @returns {import('./state.js').Page} */
export function timelinePage() {
  /** The newest changes, and the older ones that the button has loaded. @type {Entry[]} */ let entries = [];
  let isComplete = false, version = -1, filter = '';
  const newest = resource(async () => {
    const known = app.overview?.version, page = await historyPage(PAGE_SIZE), first = page.entries.at(-1)?.version ?? 0;
    // Older changes stay, unless there is a gap before them.
    const older = entries[0]?.version >= first ? entries.filter(entry => entry.version < first) : [];
    if (!older.length) isComplete = page.isLast;
    entries = [...page.entries, ...older];
    version = known;
    return true;
  });
  const more = resource(async () => {
    const page = await historyPage(PAGE_SIZE, entries.at(-1)?.version);
    entries = [...entries, ...page.entries];
    isComplete = page.isLast;
  });
  const source = eventSource(), chart = throughputChart(HOUR_MS), groups = resource(rebalances);
  const refreshGroups = atMostEvery(LOGS_INTERVAL_MS, groups.refresh);
  return {
    title: 'Timeline', section: '/timeline', interval: 2000,
    async refresh() {
      const isOutdated = newest.error || version !== app.overview?.version;
      // A process that does not respond delays the logs, so the next refresh does not wait for them.
      refreshGroups();
      await Promise.all([isOutdated && newest.refresh(), chart.refresh(), source.refresh()]);
    },
    command: () => read(`/api/v1/metadata/history?limit=${PAGE_SIZE}`, `dmq metadata history --all --limit ${PAGE_SIZE}`),
    view() {
      const events = source.merge(entries, groups.data ?? [], isComplete ? 0 : entries.at(-1)?.time), error = newest.error ?? more.error;
      const shown = events.filter(({ text, note, author }) => `${text} ${note} ${author}`.toLowerCase().includes(filter.toLowerCase()));
      return html`<section class="answer"><div class="acts">${momentForm()}</div><h1>${headline(events)}</h1>
          <p>Select a time in the list or in the chart to see the cluster at that moment.</p></section>
        ${chart.view(events)}${error ? html`<p class="t-bad" role="alert">${error.message}</p>` : nothing}
        <section><div class="head"><h2>Events</h2><input class="right" data-filter type="search" aria-label="Filter the events" placeholder="Filter by text or author" spellcheck="false"
          @input=${(/** @type {any} */ event) => { filter = event.target.value; app.update(); }}></div>
          ${newest.data || error ? eventTable(shown) : html`<p class="dim">Loading…</p>`}</section>
        ${newest.data && !isComplete ? html`<p><button @click=${more.refresh}>Show older events</button></p>` : nothing}`;
    },
  };
}
