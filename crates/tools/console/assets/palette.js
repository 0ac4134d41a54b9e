// @ts-check
/** The search: topics, groups, brokers, pages and actions by name. */
import { html, nothing, render } from './view.js';
import { call, path, query } from './api.js';
import { app } from './state.js';
import { moment, parseMoment } from './format.js';
import { createTopic, produce, start } from './actions.js';
import { addJob, createQueue } from './enqueue.js';
import { grant } from './grants.js';
import { drain, rebalance } from './moves.js';
import { failedSources, knownNames, loadNames, searchNames } from './names.js';
import { setQuota } from './quotas.js';
import { isRefused } from './refusal.js';
import { allPages } from './sections.js';
import { setPassword } from './users.js';

/** The limits of the results: all of them, and those of one kind. */
const RESULTS_MAX = 40, OF_KIND_MAX = 10;

/** @typedef {{name: string, kind: string, path?: string, action?: () => import('./state.js').Action}} Entry */

/** @type {[string, () => import('./state.js').Action][]} */
const ACTIONS = [
  ['Create a topic', createTopic],
  ['Produce a record', () => produce('')],
  ['Add a job', () => addJob()],
  ['Create a job queue', createQueue],
  ['Add a user', setPassword],
  ['Allow or deny: grant a permission', grant],
  ['Set a quota', setQuota],
  ['Drain brokers', drain],
  ['Rebalance the cluster', rebalance],
];

/** @returns {Entry[]} */
const commands = () => [
  ...['Overview', 'Topics', 'Groups', 'Clients', 'Brokers', 'Quorum', 'Jobs', 'Keys', 'Timeline', 'Report', 'Logs', ...(app.session?.isLocal ? ['Drills'] : [])].map(name => ({
    text: name, note: 'page', run: () => app.go(name === 'Overview' ? '/' : `/${name.toLowerCase()}`),
  })),
  { text: 'Create a topic', note: 'action', run: () => { app.action = createTopic(); app.update(); } },
  { text: 'Produce a record', note: 'action', run: () => { app.action = produce(''); app.update(); } },
];

/** Words of questions such as `why is billing behind` and `may I restart 102`. */
const QUESTION_WORDS = /^(why|is|behind|slow|stuck|may|can|i|restart|stop|what|happened|at|the|broker|group|topic)$/;

/** The name or the time in a question. Other texts are not changed. @param {string} text */
export function subjectOf(text) {
  const words = text.replace(/\?$/, '').split(/\s+/);
  return words.length > 1 ? words.filter(word => !QUESTION_WORDS.test(word)).join(' ') || text : text;
}

/** @type {Entry[]} */ let entries = [];
let selected = 0;
let text = '';

/** @type {HTMLDialogElement | undefined} */ let dialog;

/** Opens the search. */
export function openPalette() {
  if (!dialog) {
    dialog = document.createElement('dialog');
    dialog.className = 'palette';
    dialog.setAttribute('aria-label', 'Search or run a command');
    document.body.append(dialog);
  }
  text = '';
  search();
  if (!dialog.open) dialog.showModal();
  const input = dialog.querySelector('input');
  if (input) { input.value = ''; input.focus(); }
}

async function search() {
  const wanted = subjectOf(text.trim().toLowerCase()), at = parseMoment(wanted, app.overview?.time ?? Date.now());
  const known = commands().filter(entry => entry.text.toLowerCase().includes(text.trim().toLowerCase()));
  if (at) known.push({ text: `What happened at ${moment(at)}?`, note: 'timeline', run: () => app.go(`/timeline?at=${at}`) });
  show(known);
  if (!wanted) return;
  const asked = text;
  try {
    const found = await call(`/api/v1/find${query({ filter: wanted })}`);
    if (asked !== text) return;
    show([...found.map((/** @type {{kind: string, name: string}} */ { kind, name }) => ({
      text: name, note: kind, run: () => app.go(path`/${`${kind}s`}/${name}`),
    })), ...known]);
  } catch { /* Pages and actions are still useful. */ }
}

/** @param {Entry[]} found */
function show(found) {
  entries = found;
  selected = Math.min(selected, Math.max(0, found.length - 1));
  draw();
}

/** @param {Entry | undefined} entry */
function run(entry) {
  dialog?.close();
  entry?.run();
}

/** @param {KeyboardEvent} event */
function press(event) {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step) {
    event.preventDefault();
    selected = (selected + step + entries.length) % Math.max(1, entries.length);
    draw();
  } else if (event.key === 'Enter') {
    event.preventDefault();
    run(entries[selected]);
  }
}

function draw() {
  if (!dialog) return;
  render(html`<input role="combobox" aria-expanded="true" aria-controls="found" aria-label="Search" placeholder="Topic, group, broker, page, action or time"
      aria-activedescendant=${entries.length ? `found-${selected}` : nothing} autocomplete="off" spellcheck="false"
      @input=${(/** @type {InputEvent} */ event) => { text = /** @type {HTMLInputElement} */ (event.target).value; selected = 0; search(); }} @keydown=${press}>
    <ul id="found" role="listbox" aria-label="Results">${entries.map((entry, i) => html`<li id=${`found-${i}`} role="option" aria-selected=${String(i === selected)}
      @click=${() => run(entry)}>${entry.text}<span>${entry.note}</span></li>`)}</ul>
    ${entries.length ? nothing : html`<p class="dim">No topic, group, broker, page or action has this name.</p>`}`, dialog);
}
