// @ts-check
/** The problems of the cluster, and whether a process can be stopped. */
import { html, nothing, repeat } from './view.js';
import { path, query } from './api.js';
import { app } from './state.js';
import { capital } from './format.js';
import { mark } from './charts.js';

/** The pages for problems that name no resource, by their kinds. */
const PAGES = {
  '/quorum': /CONTROLLER|QUORUM|METADATA_NODE/,
  '/groups': /^GROUP/,
  '/clients': /^CLIENT/,
  '/transactions': /^TRANSACTION/,
  '/topics': /PARTITION|REPLICA|^WRITES/,
};
const FIRST_WORDS = /^(an?|the|there|metadata node|(broker|client|group|partition|topic|transaction|user|write)s?) /;
/** @type {Record<string, string>} */ const STOP_ANSWERS = { YES: 'yes', WITH_OUTAGE: 'with an outage', NO: 'no' };

/** @param {string} id */
export const transactionPath = id => `/transactions${query({ filter: id })}`;

/** The page with the details of a problem, if there is one. The list of kinds is open. @param {any} problem */
function problemPath({ kind, subject, resource }) {
  if (resource?.type === 'TOPIC') return path`/topics/${resource.name}`;
  if (resource?.type === 'GROUP') return path`/groups/${resource.name}`;
  if (resource?.type === 'TRANSACTIONAL_ID') return transactionPath(resource.name);
  const broker = /^broker (\d+)$/.exec(subject)?.[1];
  if (broker) return `/brokers/${broker}`;
  if (kind.startsWith('GROUP_') && !subject.includes('more group')) return path`/groups/${subject}`;
  return Object.entries(PAGES).find(([, kinds]) => kinds.test(kind))?.[0];
}

/** A name at the beginning of a sentence keeps its case. @param {any} problem */
const sentence = ({ text, resource }) =>
  `${FIRST_WORDS.test(text) && !text.startsWith(`${resource?.name} `) ? capital(text) : text}.`;

/** @param {any} problem */
export const causeOf = problem => app.overview?.problems[problem.causedBy];

/** Each problem with its next command. A command that solves several problems appears once. @param {any[]} problems */
export const problemList = problems =>
  problems.length
    ? html`<ul class="problems">
        ${repeat(
          problems,
          (problem, i) => `${problem.kind} ${problem.subject} ${i}`,
          (problem, i) => {
            const { runbook } = problem;
            const [next] = problem.next;
            const previous = problems[i - 1];
            const details = problemPath(problem);
            const isGroup = details?.startsWith('/groups/');
            const isConsequence = problems.includes(causeOf(problem));
            return html`<li class=${isConsequence ? 'consequence' : ''}>
              ${mark(problem.severity === 'ERROR' ? 'bad' : 'warn')}
              <div>
                <p>
                  ${isConsequence ? html`<span class="hidden">As a result: </span>` : nothing}${sentence(problem)}
                  ${details ? html`<a class="link" href=${details}>${isGroup ? 'Why?' : 'Details'}</a>` : nothing}
                </p>
                <p class="hints">
                  ${next && !isGroup && next !== previous?.next[0] ? html`<code class="next">${next}</code>` : nothing}
                  ${runbook && runbook !== previous?.runbook ? html`<span class="faint note">Runbook: ${runbook}</span>` : nothing}
                </p>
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
  const style = check?.answer === 'NO' ? 't-bad' : check?.answer === 'WITH_OUTAGE' ? 't-warn' : 'dim';
  return html`<td class=${`num stop ${style}`} title=${check?.reason ?? nothing}>
    ${STOP_ANSWERS[check?.answer] ?? '–'}
  </td>`;
}
