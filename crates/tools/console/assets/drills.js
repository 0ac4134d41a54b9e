// @ts-check
/** Drills: break the cluster under load, and check that it keeps its guarantees. */
import { html, nothing, repeat } from './view.js';
import { call } from './api.js';
import { app, change, openForm, read, resource } from './state.js';
import { count, duration, exact, moment } from './format.js';
import { heading, mark } from './charts.js';
import { failoverChart } from './failover.js';

/**
 * @typedef {{id: number, drill: string, times: number, startedAt: number, endedAt?: number, messages: string[],
 * isStopped?: boolean, outage?: any, report?: any}} Run
 */

/** The lists of violations in a report, and the guarantee that each one violates. @type {Record<string, string>} */
const GUARANTEES = {
  lost: 'No acknowledged write is lost',
  duplicated: 'No record is stored twice',
  reordered: 'Records of a producer keep their order',
  invented: 'No refused write takes effect',
  retracted: 'No record disappears after a consumer has read it',
  diverged: 'All nodes have the same metadata',
  repeated: 'No change is applied twice',
};
/** The time from the fault until producers could write again. */
const OUTAGE = "producers' outage";

/** The verdict of a run in words. @param {Run} run */
export function verdict({ endedAt, isStopped, report }) {
  if (!endedAt) return { state: /** @type {const} */ ('off'), text: 'running' };
  if (!report && isStopped) return { state: /** @type {const} */ ('off'), text: 'stopped' };
  if (!report) return { state: /** @type {const} */ ('bad'), text: 'no result' };
  return report.verdict === 'PASS'
    ? { state: /** @type {const} */ ('ok'), text: 'passed' }
    : { state: /** @type {const} */ ('bad'), text: 'failed' };
}

/**
 * The guarantees that a drill has checked, with the first violation.
 * @param {any} report
 * @returns {{text: string, failed: number, example: string}[]}
 */
export function guarantees(report) {
  const parts = [report, ...(report.records ?? [])];
  const own = Object.entries(GUARANTEES)
    .filter(([name]) => parts.some(part => part[name]))
    .map(([name, text]) => {
      const found = parts.flatMap(part => part[name] ?? []);
      return { text, failed: found.length, example: found[0] ?? '' };
    });
  const others = Object.entries(report.checks ?? {}).map(([name, /** @type {any} */ { failed, example }]) => ({
    text: name[0].toUpperCase() + name.slice(1),
    failed,
    example: example ?? '',
  }));
  return [...own, ...others];
}

/** @param {{name: string, about: string}} drill @returns {import('./state.js').Action} */
export const runDrill = drill => ({
  title: drill.name,
  text: `${drill.about}. This stops real processes of this cluster for a moment and starts them again.`,
  fields: [{ name: 'times', label: 'Repetitions', type: 'number', value: '1' }],
  button: 'Run',
  command: values =>
    change(
      'POST',
      '/api/v1/drills',
      { drill: drill.name, times: Number(values.times) },
      `dmq drill run ${drill.name} --times ${values.times}`,
    ),
  async submit(values) {
    await call('/api/v1/drills', { method: 'POST', body: { drill: drill.name, times: Number(values.times) } });
    return `Started ${drill.name}.`;
  },
});

/** The result of a run in a sentence. @param {Run} run */
export function headline(run) {
  const { text } = verdict(run);
  const { drill, report } = run;
  if (text === 'running' && run.isStopped) return `${drill} is stopping. It starts all processes again.`;
  if (text === 'running')
    return (
      `${drill} is ` +
      `running.${
        !run.outage
          ? ''
          : ` Producers ${run.outage.isOver ? 'could write again after' : 'have been waiting for'} ${duration(run.outage.outageMs)}.`
      }`
    );
  if (text === 'stopped') return `${drill} was stopped.`;
  if (!report) return `${drill} ended without a result.`;
  if (text === 'failed') return `${drill} failed.`;
  const outage = report.timings[OUTAGE];
  return outage ? `${drill} passed. Producers could write again after ${duration(outage.p50Ms)}.` : `${drill} passed.`;
}

/** @param {Run} run */
function summary({ report, messages, startedAt }) {
  if (!report) return messages.at(-1) ?? `Started at ${moment(startedAt)}.`;
  const acknowledged = (report.records ?? []).reduce(
    (/** @type {number} */ sum, /** @type {any} */ it) => sum + (it.acknowledged ?? 0),
    report.writes?.acknowledged ?? 0,
  );
  const failed = guarantees(report).filter(it => it.failed).length;
  return (
    `${count(acknowledged, 'write')} acknowledged. ` +
    `${failed ? `${count(failed, 'guarantee')} violated.` : (report.error ?? 'No guarantee was violated.')}`
  );
}

/** @param {Run} run */
const details = ({ report, outage, messages }) =>
  html`${
    report?.failover
      ? failoverChart(report.failover)
      : outage
        ? failoverChart(outage.failover, outage.isOver ? undefined : outage.outageMs)
        : nothing
  }${
    report
      ? html`<div class="cols even">
          <section>
            <h2>Guarantees</h2>
            <table>
              <tbody>
                ${guarantees(report).map(
                  ({ text, failed, example }) =>
                    html`<tr title=${example}>
                      <td class="cut"><span class="say">${mark(failed ? 'bad' : 'ok')}${text}</span></td>
                      <td class=${failed ? 'num t-bad' : 'num dim'}>
                        ${failed ? `${exact(failed)} violated` : 'kept'}
                      </td>
                    </tr>`,
                )}
              </tbody>
            </table>
          </section>
          <section>
            <h2>Measured times</h2>
            <table>
              <thead>
                <tr>
                  <th><span class="hidden">Time</span></th>
                  <th class="num">Median</th>
                  <th class="num">Maximum</th>
                  <th class="num wide">Samples</th>
                </tr>
              </thead>
              <tbody>
                ${Object.entries(report.timings).map(
                  ([name, /** @type {any} */ timing]) =>
                    html`<tr>
                      <td class="cut">${name}</td>
                      <td class="num">${duration(timing.p50Ms)}</td>
                      <td class="num">${duration(timing.maxMs)}</td>
                      <td class="num dim wide">${exact(timing.n)}</td>
                    </tr>`,
                )}
              </tbody>
            </table>
          </section>
        </div>`
      : nothing
  }
  ${
    messages.length
      ? html`<details ?open=${!report}>
          <summary>Steps</summary>
          <pre class="command" tabindex="0" aria-label="Steps">${messages.join('\n')}</pre>
        </details>`
      : nothing
  }`;

/** @returns {import('./state.js').Page} */
export function drillsPage() {
  const list = resource(() => call('/api/v1/drills'));
  let selected = 0;
  const running = () => list.data?.runs.find((/** @type {Run} */ run) => !run.endedAt);
  const stop = async () => {
    await call(`/api/v1/drills/${running()?.id}`, { method: 'DELETE' }).catch(error => {
      app.notice = error.message;
    });
    await list.refresh();
  };
  return {
    title: 'Drills',
    section: '/drills',
    refresh: () => list.refresh(),
    get interval() {
      return running() ? 200 : 1000;
    },
    command: () => read('/api/v1/drills', 'dmq drill list'),
    view() {
      const { data, error } = list;
      if (!data)
        return html`<section class="answer">
          <h1>Drills</h1>
          <p role="status">${error?.message ?? 'Loading…'}</p>
        </section>`;
      const { available, runs } = data;
      const isRunning = Boolean(running());
      const shown = runs.find((/** @type {Run} */ run) => run.id === selected) ?? runs[0];
      return html`<section class="answer" role="status">
          ${
            isRunning
              ? html`<div class="acts">
                  <button
                    class="bad"
                    title=${change('DELETE', `/api/v1/drills/${running().id}`, undefined, '').curl}
                    ?disabled=${running().isStopped}
                    @click=${stop}
                  >
                    Stop drill
                  </button>
                </div>`
              : nothing
          }
          ${heading(shown ? headline(shown) : 'Break the cluster, and see whether it keeps its guarantees.')}
          <p>
            ${
              shown
                ? summary(shown)
                : 'A drill kills or pauses real processes while records are written. ' +
                  'Then it compares the acknowledged records with the stored ones.'
            }
          </p>
        </section>
        ${shown ? details(shown) : nothing}
        ${
          runs.length > 1
            ? html`<section>
                <h2>Results</h2>
                <table>
                  <thead>
                    <tr>
                      <th>Time</th>
                      <th>Drill</th>
                      <th>Verdict</th>
                      <th class="num wide">Repetitions</th>
                    </tr>
                  </thead>
                  <tbody>
                    ${repeat(
                      runs,
                      run => run.id,
                      (/** @type {Run} */ run) => {
                        const { state, text } = verdict(run);
                        return html`<tr class=${run === shown ? 'sel' : ''}>
                          <td>
                            <button
                              data-row
                              class="plain"
                              @click=${() => {
                                selected = run.id;
                                app.update();
                              }}
                            >
                              ${moment(run.startedAt)}
                            </button>
                          </td>
                          <td>${run.drill}</td>
                          <td><span class="say">${mark(state)}${text}</span></td>
                          <td class="num dim wide">${run.times}</td>
                        </tr>`;
                      },
                    )}
                  </tbody>
                </table>
              </section>`
            : nothing
        }
        ${
          available.length
            ? html`<section>
                <table>
                  <thead>
                    <tr>
                      <th>Drill</th>
                      <th class="wide">Description</th>
                      <th><span class="hidden">Run</span></th>
                    </tr>
                  </thead>
                  <tbody>
                    ${available.map(
                      (/** @type {any} */ drill) =>
                        html`<tr>
                          <td><b>${drill.name}</b></td>
                          <td class="cut dim wide" title=${drill.about}>${drill.about}</td>
                          <td class="num">
                            <button
                              data-row
                              aria-label=${`Run ${drill.name}`}
                              ?disabled=${isRunning || Boolean(app.session?.readOnly)}
                              @click=${() => {
                                selected = 0;
                                openForm(runDrill(drill));
                              }}
                            >
                              Run…
                            </button>
                          </td>
                        </tr>`,
                    )}
                  </tbody>
                </table>
              </section>`
            : html`<section>
                <p class="dim">
                  Only the console of <code>dmq up</code> can run drills on its cluster. Elsewhere, use a temporary
                  cluster:
                </p>
                <pre class="command">dmq drill run kill-partition-leader --ephemeral</pre>
              </section>`
        }`;
    },
  };
}
