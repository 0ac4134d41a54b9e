// @ts-check
/** The first screen: a cluster without topics. */
import { html, nothing } from './view.js';
import { call } from './api.js';
import { app, copy, resource } from './state.js';
import { address, count } from './format.js';
import { mark } from './charts.js';
import { produceCommand, produceRecord } from './actions.js';
import { clients } from './clients.js';
import { problemList } from './problems.js';
import { client } from './records.js';

const record = { topic: 'orders', key: 'user-1', value: '{"item": "book", "total": 12.50}' };
let language = 'Python';
let error = '';
let isRunning = false;

/** A client that is connected to a broker. */
export const firstClient = resource(async () => (await call('/api/v1/connections')).clients[0]?.client);

/** The command for the values of the form. */
export const startCommand = () => produceCommand(record);

/** @param {Event} event */
async function submit(event) {
  event.preventDefault();
  if (isRunning) return;
  isRunning = true;
  error = '';
  app.update();
  try {
    app.notice = await produceRecord(record);
    app.go(`/topics/${encodeURIComponent(record.topic)}`);
  } catch (failure) {
    error = failure instanceof Error ? failure.message : String(failure);
  }
  isRunning = false;
  app.update();
}

const produceForm = () => {
  const set = (/** @type {'topic' | 'key' | 'value'} */ name) => (/** @type {Event} */ event) => {
    record[name] = /** @type {HTMLInputElement} */ (event.target).value;
    app.update();
  };
  const field = (/** @type {'topic' | 'key' | 'value'} */ name) =>
    html`<label class=${`of-${name}`}
      ><small>${name}</small>
      <input
        .value=${record[name]}
        ?required=${name === 'topic'}
        spellcheck="false"
        autocomplete="off"
        @input=${set(name)}
    /></label>`;
  return html`<form class="panel write" @submit=${submit}>
      ${field('topic')}${field('key')}${field('value')}
      <button class="main" ?disabled=${isRunning || Boolean(app.session?.readOnly)}>Produce</button>
    </form>
    ${error ? html`<p class="t-bad" role="alert">${error}</p>` : nothing}`;
};

export function startView() {
  const { overview } = app;
  const broker = overview.brokers[0];
  const kafka = broker?.kafka ?? 'localhost:19092';
  const examples = clients(kafka, location.host);
  const endpoints = [
    ['Kafka bootstrap server', kafka],
    ['Broker REST API', address(broker?.url)],
    ['Controller REST API', address(overview.nodes[0]?.url)],
    ['Both REST APIs', location.host],
    ['Prometheus metrics', broker && `${address(broker.url)}/metrics`],
  ];
  const hasErrors = overview.answer?.severity === 'ERROR';
  const brokers = overview.brokers.length;
  const promise =
    `It has ${count(overview.nodes.length, 'metadata node')} and ${count(brokers, 'broker')}. ` +
    `A record is on disk${brokers > 1 ? ' on several brokers' : ''} before it is acknowledged.`;
  return html`<section class="answer">
      <h1>${hasErrors ? overview.answer.text : 'Your cluster is ready for its first record.'}</h1>
      <p>${hasErrors ? overview.answer.detail : promise}</p>
      ${problemList(overview.problems)}
    </section>
    <div class="cols start">
      <div class="steps">
        <section class="step">
          <b aria-hidden="true">1</b>
          <div>
            <h2>Produce a record</h2>
            <p>The topic is created automatically.</p>
            ${produceForm()}
          </div>
        </section>
        <section class="step">
          <b aria-hidden="true">2</b>
          <div>
            <h2>Or use your own client</h2>
            <p>
              Any Kafka client
              works${app.session?.user ? '. Add the settings for TLS and for your login' : ' without changes'}.
            </p>
            <div class="panel code">
              <div class="tabs" role="group" aria-label="Language">
                ${Object.keys(examples).map(
                  name =>
                    html`<button
                      class="plain"
                      aria-pressed=${String(name === language)}
                      @click=${() => {
                        language = name;
                        app.update();
                      }}
                    >
                      ${name}
                    </button>`,
                )} <button class="plain right" @click=${() => copy(examples[language], 'example')}>Copy</button>
              </div>
              <pre tabindex="0">
${examples[language].split(/("[^"\n]*")/).map((part, i) => (i % 2 ? html`<span class="string">${part}</span>` : part))}</pre>
            </div>
            <p class="say waiting" role="status">
              ${mark(firstClient.data ? 'ok' : 'off')}<span
                >${
                  firstClient.data
                    ? html`${client(firstClient.data)} is connected.`
                    : (firstClient.error?.message ?? 'Waiting for the first client to connect.')
                }</span
              >
            </p>
          </div>
        </section>
        <section class="step">
          <b aria-hidden="true">3</b>
          <div>
            <h2>Then break it</h2>
            <p>Kill a partition leader during writes, and check that no acknowledged record is lost.</p>
            <p class="buttons"><a class="button" href="/drills">Choose a drill</a></p>
          </div>
        </section>
      </div>
      <section>
        <h2>Endpoints</h2>
        <table class="pairs">
          <tbody>
            ${endpoints.map(
              ([name, value]) =>
                html`<tr>
                  <th scope="row">${name}</th>
                  <td><code>${value ?? '–'}</code></td>
                </tr>`,
            )}
          </tbody>
        </table>
      </section>
    </div>`;
}
