// @ts-check
/** The search: pages, actions and everything that has a name. */
import { html, nothing, render } from './view.js';
import { app, openForm } from './state.js';
import { moment, parseMoment } from './format.js';
import { createTopic, produce } from './actions.js';
import { addJob, createQueue } from './enqueue.js';
import { grant } from './grants.js';
import { drain, rebalance } from './moves.js';
import { failedSources, knownNames, loadNames, searchNames } from './names.js';
import { setQuota } from './quotas.js';
import { isRefused } from './refusal.js';
import { allPages } from './sections.js';
import { setPassword } from './users.js';

/** The limits of the results: all of them, and those of one kind. */
const RESULTS_MAX = 40;
const OF_KIND_MAX = 10;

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
  ...allPages().map(page => ({ ...page, kind: 'page' })),
  { name: 'Report', kind: 'page', path: '/report' },
  { name: 'Why is this allowed or refused?', kind: 'page', path: '/permissions?tab=why' },
  ...ACTIONS.map(([name, action]) => ({ name, kind: 'action', action })),
];

/** Words of questions such as `why is billing behind` and `may I restart 102`. */
const QUESTION_WORDS = /^(why|is|behind|slow|stuck|may|can|i|restart|stop|what|happened|at|the|broker|group|topic)$/;

/** The name or the time in a question. Other texts are not changed. @param {string} text */
export function subjectOf(text) {
  const words = text.replace(/\?$/, '').split(/\s+/);
  return words.length > 1 ? words.filter(word => !QUESTION_WORDS.test(word)).join(' ') || text : text;
}

const keyOf = (/** @type {Entry} */ { kind, name }) => `${kind}\n${name}`;

/**
 * Selects the entries whose name and kind contain all words. An equal name comes first, then one with the same
 * beginning.
 * @param {Entry[]} all @param {string} text In lower case. @returns {Entry[]}
 */
export function bestMatches(all, text) {
  const words = text.split(/\s+/);
  const keys = new Set();
  const ofKind = new Map();
  const rank = (/** @type {string} */ name) =>
    name === text ? 0 : name.startsWith(text) ? 1 : name.includes(text) ? 2 : 3;
  const matching = all.filter(entry => words.every(word => keyOf(entry).toLowerCase().includes(word)));
  return matching
    .map(entry => ({ entry, rank: rank(entry.name.toLowerCase()) }))
    .sort((a, b) => a.rank - b.rank)
    .map(it => it.entry)
    .filter(entry => {
      const [kind] = entry.kind.split(' of ');
      const number = ofKind.get(kind) ?? 0;
      if (keys.has(keyOf(entry)) || number >= OF_KIND_MAX) return false;
      keys.add(keyOf(entry));
      ofKind.set(kind, number + 1);
      return true;
    })
    .slice(0, RESULTS_MAX);
}

/** @type {Entry[]} */ let entries = [];
/** The entry that the user has moved to. It stays selected when more results arrive. */
let chosen = '';
let text = '';
/** The number of searches that wait for responses. */
let pending = 0;

const selected = () =>
  Math.max(
    0,
    entries.findIndex(entry => keyOf(entry) === chosen),
  );

/** @type {HTMLDialogElement | undefined} */ let dialog;

/** Opens the search. */
export function openPalette() {
  if (!dialog) {
    dialog = document.createElement('dialog');
    dialog.className = 'palette';
    dialog.setAttribute('aria-label', 'Search or run a command');
    document.body.append(dialog);
  }
  search('');
  if (!dialog.open) track(loadNames(show));
  if (!dialog.open) dialog.showModal();
  const input = dialog.querySelector('input');
  if (input) {
    input.value = '';
    input.focus();
  }
}

/** @param {Promise<unknown>} requests */
async function track(requests) {
  pending++;
  show();
  await requests;
  pending--;
  show();
}

/** @param {string} input */
function search(input) {
  text = input.trim();
  chosen = '';
  // Keys distinguish upper and lower case.
  track(searchNames(/\s/.test(text) ? subjectOf(text.toLowerCase()) : text, show));
}

function show() {
  const whole = text.toLowerCase();
  const subject = subjectOf(whole);
  const at = parseMoment(subject, app.overview?.time ?? Date.now());
  const all = [...knownNames(), ...commands()];
  const literal = whole ? bestMatches(all, whole) : commands();
  entries = literal.length || subject === whole ? literal : bestMatches(all, subject);
  if (at) entries.push({ name: `What happened at ${moment(at)}?`, kind: 'timeline', path: `/timeline?at=${at}` });
  draw();
}

/** @param {Entry | undefined} entry */
function run(entry) {
  if (!entry) return;
  dialog?.close();
  if (entry.action) openForm(entry.action());
  else if (entry.path) app.go(entry.path);
}

/** @param {KeyboardEvent} event */
function press(event) {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step) {
    event.preventDefault();
    const next = entries[(selected() + step + entries.length) % entries.length];
    chosen = next ? keyOf(next) : '';
    draw();
    dialog?.querySelector('[aria-selected=true]')?.scrollIntoView({ block: 'nearest' });
  } else if (event.key === 'Enter') {
    event.preventDefault();
    run(entries[selected()]);
  }
}

/** Names the sources that the results lack. */
function gaps() {
  const labels = (/** @type {boolean} */ refused) =>
    [
      ...new Set(
        failedSources()
          .filter(it => isRefused(it.error) === refused)
          .map(it => it.label),
      ),
    ].join(', ');
  return html`${labels(true) ? html`<p class="faint note">You lack the permission to search ${labels(true)}.</p>` : nothing}
  ${labels(false) ? html`<p class="faint note">The search has failed for ${labels(false)}.</p>` : nothing}`;
}

function draw() {
  if (!dialog) return;
  const current = selected();
  render(
    html`<input
        role="combobox"
        aria-expanded="true"
        aria-controls="found"
        aria-label="Search"
        placeholder="Any name, page, action or time"
        aria-activedescendant=${entries.length ? `found-${current}` : nothing}
        autocomplete="off"
        spellcheck="false"
        @input=${(/** @type {InputEvent} */ event) => search(/** @type {HTMLInputElement} */ (event.target).value)}
        @keydown=${press}
      />
      <ul id="found" role="listbox" aria-label="Results" aria-busy=${String(pending > 0)}>
        ${entries.map(
          (entry, i) =>
            html`<li id=${`found-${i}`} role="option" aria-selected=${String(i === current)} @click=${() => run(entry)}>
              ${entry.name}<span>${entry.kind}</span>
            </li>`,
        )}
      </ul>
      ${
        entries.length
          ? nothing
          : html`<p class="dim" role="status">${pending ? 'Searching…' : 'Nothing has this name.'}</p>`
      }${text ? gaps() : nothing}`,
    dialog,
  );
}
