// @ts-check
/** The latest log lines of all processes. */
import { html, nothing, repeat } from './view.js';
import { call, query } from './api.js';
import { app, read, resource } from './state.js';
import { logText, moment, utc } from './format.js';
import { failure } from './refusal.js';

const LEVELS = ['ERROR', 'WARN', 'INFO', 'DEBUG', 'TRACE'];
/** @type {Record<string, string>} */ const COLORS = { ERROR: 't-bad', WARN: 't-warn' };

/** @typedef {{process: string, time: number, level: string, target: string, message: string}} Line */

/** @param {URLSearchParams} search `until`: a time in Unix milliseconds @returns {import('./state.js').Page} */
export function logsPage(search) {
  let process = '';
  let level = 'INFO';
  let text = '';
  const until = new Date(Number(search.get('until'))).getTime();
  const parameters = () => query({ process, level, text, until: until ? new Date(Number(until)).toISOString() : '' });
  const logs = resource(() => call(`/api/v1/logs${parameters()}`));
  const change = () => {
    app.update();
    logs.refresh();
  };
  const choose = (
    /** @type {string} */ label,
    /** @type {string} */ value,
    /** @type {string[]} */ options,
    /** @type {(value: string) => void} */ set,
  ) =>
    html`<label
      >${label}
      <select
        @change=${(/** @type {any} */ event) => {
          set(event.target.value);
          change();
        }}
      >
        ${options.map(option => html`<option value=${option} ?selected=${option === value}>${option || 'all'}</option>`)}
      </select></label
    >`;
  return {
    title: 'Logs',
    section: '/logs',
    interval: until ? undefined : 2000,
    refresh: logs.refresh,
    command: () => read(`/api/v1/logs${parameters()}`, `dmq logs ${process}`.trim()),
    view() {
      const { data, error } = logs;
      return html`<section class="answer">
          <h1>Logs</h1>
          <p>
            ${
              until
                ? html`Lines until ${moment(Number(until))}. <a class="link" href="/logs">Show the newest</a>`
                : 'The newest lines are at the top.'
            }
          </p>
        </section>
        <div class="panel bar">
          ${choose('Process', process, ['', ...(data?.processes ?? [])], value => {
            process = value;
          })}${choose('Level', level, LEVELS, value => {
            level = value;
          })}
          <input
            data-filter
            type="search"
            aria-label="Text"
            placeholder="Text"
            .value=${text}
            spellcheck="false"
            @input=${(/** @type {any} */ event) => {
              text = event.target.value;
              change();
            }}
          />
        </div>
        ${failure(error)}
        ${
          data?.missing.length
            ? html`<p class="t-warn" role="status">Processes without a response: ${data.missing.join(', ')}</p>`
            : nothing
        }
        ${
          data?.lines.length
            ? html`<table class="log">
                <thead>
                  <tr>
                    <th>Time</th>
                    <th class="wide">Process</th>
                    <th>Level</th>
                    <th>Message</th>
                  </tr>
                </thead>
                <tbody>
                  ${repeat(
                    data.lines,
                    (/** @type {Line} */ line, i) => `${line.process} ${line.time} ${i}`,
                    (/** @type {Line} */ line) =>
                      html`<tr>
                        <td class="when" title=${utc(line.time)}>${moment(line.time)}</td>
                        <td class="dim wide">${line.process}</td>
                        <td class=${COLORS[line.level] ?? 'dim'}>${line.level}</td>
                        <td><code>${logText(line)}</code></td>
                      </tr>`,
                  )}
                </tbody>
              </table>`
            : data
              ? html`<p class="dim">No line matches.</p>`
              : nothing
        }`;
    },
  };
}
