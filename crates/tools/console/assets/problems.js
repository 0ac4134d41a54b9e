// @ts-check
/** The problems of the cluster, and whether a process can be stopped. */
import { html, nothing, repeat } from './view.js';
import { path } from './api.js';
import { app } from './state.js';
import { capital } from './format.js';
import { mark } from './charts.js';

/** The page with the details of a problem. @param {{kind: string, subject: string}} problem */
function problemPath({ kind, subject }) {
  const broker = /^broker (\d+)$/.exec(subject)?.[1];
  if (kind.startsWith('GROUP_') && !subject.includes('more group')) return path`/groups/${subject}`;
  if (broker) return `/brokers/${broker}`;
  if (kind === 'WRITES_REFUSED' && !subject.includes('more topic')) return path`/topics/${subject}`;
  if (['NO_CONTROLLER', 'SEPARATE_QUORUMS'].includes(kind) || kind.startsWith('METADATA_NODE_')) return '/quorum';
  return kind.startsWith('GROUP') ? '/groups' : '/topics';
}

/** A name at the beginning of a sentence keeps its case. @param {string} text */
const sentence = text => `${/^(broker|metadata node|the|there) /.test(text) ? capital(text) : text}.`;

/** Each problem with its next command. A command that solves several problems appears once. @param {any[]} problems */
export const problemList = problems =>
  problems.length
    ? html`<ul class="problems">
        ${repeat(
          problems,
          (problem, i) => `${problem.kind} ${problem.subject} ${i}`,
          (problem, i) => {
            const [next] = problem.next;
            const isGroup = problem.kind.startsWith('GROUP_');
            return html`<li>
              ${mark(problem.severity === 'ERROR' ? 'bad' : 'warn')}
              <div>
                <p>
                  ${sentence(problem.text)}
                  <a class="link" href=${problemPath(problem)}>${isGroup ? 'Why?' : 'Details'}</a>
                </p>
                ${next && !isGroup && next !== problems[i - 1]?.next[0] ? html`<code class="next">${next}</code>` : nothing}
              </div>
            </li>`;
          },
        )}
      </ul>`
    : nothing;

/** Whether a process can be stopped now, with the reason. @param {string} process Such as `broker 102`. */
export const stopOf = process => app.overview?.stops.find((/** @type {any} */ it) => it.process === process);

/** The same as a cell of a table. @param {string} process */
export function stopCell(process) {
  const check = stopOf(process);
  return html`<td class=${check?.canStop === false ? 'num t-warn' : 'num dim'} title=${check?.reason ?? nothing}>
    ${check ? (check.canStop ? 'yes' : 'no') : '–'}
  </td>`;
}
