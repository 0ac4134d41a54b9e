// @ts-check
/** The schema registry: its subjects, their versions, and the difference between two of them. */
import { html, nothing, repeat } from './view.js';
import { call, path, query } from './api.js';
import { app, atMostEvery, copy, openForm, read, resource } from './state.js';
import { capital, count, exact, moment, shell, utc } from './format.js';
import { mark } from './charts.js';
import { colored, pretty, subjectPath } from './decoding.js';
import { difference } from './difference.js';
import { failure, withoutData } from './refusal.js';

const REGISTRY = '/api/v1/registry';
/** The details of a row include the text of its schema. */
const ROWS = 50;
/** A menu has this number of versions on each side of the selected one. */
const OPTIONS_AROUND = 100;
const LINES_MAX = 2000;
const TEXT_MAX = 200_000;
const TOPIC_SUBJECTS_MAX = 5;
const TYPING_PAUSE_MS = 300;

const FORMATS = /** @type {Record<string, string>} */ ({ AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' });
const RULES = /** @type {Record<string, string>} */ ({
  BACKWARD: 'New consumers must read the records of',
  FORWARD: 'New records must be readable with',
  FULL: 'A new version must exchange records in both directions with',
});

/**
 * @typedef {{subject: string, version: number, id: number, guid?: string, schemaType?: string, schema: string,
 * deleted?: boolean, ts?: number, user?: string, references?: {name: string, subject: string, version: number}[],
 * metadata?: unknown, ruleSet?: unknown}} Version
 */
/**
 * @typedef {{severity: string, code: string, path: string, old?: string, new?: string, reason: string, fix: string}}
 * Finding
 */

const formatOf = (/** @type {Version} */ { schemaType = 'AVRO' }) => FORMATS[schemaType];
const textOf = (/** @type {Version} */ { schemaType, schema }) => (schemaType === 'PROTOBUF' ? schema : pretty(schema));
/** Browsers remove `.` and `..` from a path, so these names get their context. @param {string} subject */
const segment = subject => path`${/^\.\.?$/.test(subject) ? `:.:${subject}` : subject}`;
/** @param {string} [subjectPrefix] @returns {Promise<string[]>} */
const subjects = subjectPrefix => call(`${REGISTRY}/subjects${query({ subjectPrefix })}`);

/** For the search. */
export const subjectNames = async () =>
  (await subjects()).map(name => ({ name, kind: 'subject', path: subjectPath(name) }));

/** The line about schemas on the page of a topic. @param {string} topic */
export function topicSchemas(topic) {
  const list = resource(() => subjects(`${topic}-`));
  return {
    refresh: atMostEvery(30_000, list.refresh),
    /** @param {Record<string, string>} configs */
    view(configs) {
      const parts = ['key', 'value'];
      const checked = parts.filter(part => configs[`confluent.${part}.schema.validation`]?.toLowerCase() === 'true');
      const hasRecordNames = parts.some(part =>
        configs[`confluent.${part}.subject.name.strategy`]?.endsWith('TopicRecordNameStrategy'),
      );
      const own = (list.data ?? []).filter(name =>
        /-(key|value)$/.test(name) ? parts.some(part => name === `${topic}-${part}`) : hasRecordNames,
      );
      if (!own.length && !checked.length) return nothing;
      const mode = configs['schema.validation.mode'] ?? 'id';
      const what = checked.map(part => `${part}s`).join(' and ');
      const effect = {
        id: `refuse ${what} without a registered schema`,
        payload: `refuse ${what} that do not match their schema`,
        report: `accept and report ${what} that do not match their schema`,
      }[mode];
      return html`<p class="long">
        ${
          own.length
            ? html`${own.length === 1 ? 'Subject' : 'Subjects'}:
              ${own
                .slice(0, TOPIC_SUBJECTS_MAX)
                .map(
                  (name, i) => html`<span>${i ? ', ' : ''}<a class="link" href=${subjectPath(name)}>${name}</a></span>`,
                )}${
                own.length > TOPIC_SUBJECTS_MAX
                  ? html` and <a class="link" href=${`/schemas${query({ prefix: `${topic}-` })}`}>more</a>`
                  : nothing
              }. `
            : nothing
        }${checked.length ? `Validation mode ${mode}: brokers ${effect}.` : 'Validation is off.'}
      </p>`;
    },
  };
}

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
function subjectsPage(search) {
  let prefix = search.get('prefix') ?? '';
  let offset = 0;
  const names = resource(async () => ({ prefix, all: await subjects(prefix) }));
  const latest = resource(
    async () =>
      new Map(
        /** @type {Version[]} */ (
          await call(
            `${REGISTRY}/schemas${query({ subjectPrefix: prefix, latestOnly: true, details: true, offset, limit: ROWS })}`,
          )
        ).map(it => [it.subject, it]),
      ),
  );
  const refresh = async () => {
    await Promise.all([names.refresh(), latest.refresh()]);
  };
  const turn = (/** @type {number} */ step) => {
    offset += step;
    app.update();
    latest.refresh();
  };
  const row = (/** @type {string} */ name) => {
    const it = latest.data?.get(name);
    return html`<tr>
      <td class="cut name"><a data-row href=${subjectPath(name)}>${name}</a></td>
      <td class="dim">${it ? formatOf(it) : '–'}</td>
      <td class="num">${exact(it?.version)}</td>
      <td class="num dim wide">${it?.id ?? '–'}</td>
      <td class="num dim wide">${it?.ts ? moment(it.ts) : '–'}</td>
    </tr>`;
  };
  return {
    title: 'Schemas',
    section: '/schemas',
    interval: 10_000,
    refresh,
    command: () =>
      read(
        `${REGISTRY}/subjects${query({ subjectPrefix: prefix })}`,
        `dmq schema list${prefix ? ` ${prefix.startsWith('-') ? '-- ' : ''}${shell(prefix)}` : ''}`,
      ),
    view() {
      if (!names.data) return withoutData('Schemas', names.error);
      const { all, prefix: found } = names.data;
      const total = all.length;
      const isEmpty = !total && !found && !prefix;
      if (offset >= total) offset = 0;
      return html`<section class="answer">
          <h1>
            ${
              found
                ? `${total ? count(total, 'subject') : 'No subject'} ${total > 1 ? 'begin' : 'begins'} with “${found}”.`
                : `The registry has ${total ? count(total, 'subject') : 'no subjects'}${app.session?.user ? ' that you may read' : ''}.`
            }
          </h1>
          <p>A subject has the versions of one schema, usually for the keys or the values of a topic.</p>
        </section>
        ${
          isEmpty
            ? html`<section>
                <p class="dim">
                  Serializers register their schemas when <code>schema.registry.url</code> is the REST address of a
                  broker. This command registers a file:
                </p>
                <pre class="command">dmq schema add orders-value order.avsc</pre>
                ${
                  app.session?.user
                    ? html`<p class="dim">To see a subject, you need Read on it, or Read or Write on its topic.</p>`
                    : nothing
                }
              </section>`
            : html`<label class="filter"
                ><span class="hidden">Beginning of the subject</span
                ><input
                  data-filter
                  type="search"
                  placeholder="Beginning of the subject"
                  .value=${prefix}
                  spellcheck="false"
                  @input=${(/** @type {any} */ event) => {
                    prefix = event.target.value;
                    offset = 0;
                    refresh();
                  }}
              /></label>`
        }${failure(names.error)}
        ${
          total
            ? html`<table class="list">
                <thead>
                  <tr>
                    <th>Subject</th>
                    <th>Format</th>
                    <th class="num">Version</th>
                    <th class="num wide">Id</th>
                    <th class="num wide">Registered</th>
                  </tr>
                </thead>
                <tbody>
                  ${repeat(all.slice(offset, offset + ROWS), name => name, row)}
                </tbody>
              </table>`
            : nothing
        }
        ${
          total > ROWS
            ? html`<p class="pager">
                <button ?disabled=${!offset} @click=${() => turn(-ROWS)}>Previous</button> ${exact(offset + 1)} to
                ${exact(Math.min(total, offset + ROWS))} of ${exact(total)}
                <button ?disabled=${offset + ROWS >= total} @click=${() => turn(ROWS)}>Next</button>
              </p>`
            : nothing
        }`;
    },
  };
}

/** @param {Finding} it */
const finding = it =>
  html`<li>
    ${mark(it.severity === 'error' ? 'bad' : 'warn')}
    <div class="long">
      <b>${it.severity === 'error' ? 'Error' : 'Warning'}</b> at <code>${it.path}</code>${
        it.old || it.new ? html`: <code>${it.old ?? 'none'}</code> → <code>${it.new ?? 'none'}</code>` : nothing
      }
      <p>${capital(it.reason)}.</p>
      <p class="dim">Fix: ${it.fix}.</p>
    </div>
  </li>`;

/** @param {import('./difference.js').Line[]} lines */
const lineList = lines =>
  lines.length
    ? html`<div class="panel lines">
          <ul class="diff">
            ${lines
              .slice(0, LINES_MAX)
              .map(
                ({ kind, text }) =>
                  html`<li class=${kind}>
                    <span>${kind === 'removed' ? '−' : kind === 'added' ? '+' : ''}</span
                    ><span>${text.slice(0, TEXT_MAX)}</span>
                  </li>`,
              )}
          </ul>
        </div>
        ${
          lines.length > LINES_MAX
            ? html`<p class="faint">and ${exact(lines.length - LINES_MAX)} more lines</p>`
            : nothing
        }`
    : html`<p class="dim">The texts are equal.</p>`;

/** The text, followed by the other parts that make two versions differ. @param {Version} it */
const wholeText = it =>
  [
    textOf(it).trimEnd(),
    ...(it.references ?? []).map(({ name, subject, version }) => `reference ${name}: ${subject}, version ${version}`),
    ...Object.entries({ metadata: it.metadata, ruleSet: it.ruleSet }).flatMap(([name, value]) =>
      value ? [`${name} ${JSON.stringify(value, null, 2)}`] : [],
    ),
  ].join('\n');

/** @param {[string, unknown][]} rows */
const pairs = rows =>
  html`<table class="pairs">
    <tbody>
      ${rows
        .filter(([, value]) => value)
        .map(
          ([name, value]) =>
            html`<tr>
              <th scope="row">${name}</th>
              <td>${value}</td>
            </tr>`,
        )}
    </tbody>
  </table>`;

/** @param {any} test The response of a compatibility check. @returns {Finding[]} */
const findingsOf = test => test.report?.versions.flatMap((/** @type {any} */ it) => it.findings) ?? [];

/** @param {Finding[]} findings */
const findingList = findings =>
  findings.length
    ? html`<ul class="why">
        ${findings.map(finding)}
      </ul>`
    : nothing;

/**
 * @param {string} subject
 * @param {Version} base The version to edit. The new one keeps its references.
 * @returns {import('./state.js').Action}
 */
function registerVersion(subject, base) {
  const { schemaType = 'AVRO', references = [] } = base;
  const post = (/** @type {string} */ url, /** @type {string} */ schema) =>
    call(REGISTRY + url, { method: 'POST', body: { schema, schemaType, references } });
  const versions = `/subjects/${segment(subject)}/versions`;
  const options = references.map(it => ` --reference ${shell(`${it.name}=${it.subject}:${it.version}`)}`).join('');
  let latest = '';
  return {
    title: `Register a version of ${subject}`,
    fields: [{ name: 'schema', label: `${formatOf(base)} schema`, type: 'area', rows: 14, value: textOf(base) }],
    button: 'Register',
    command: () => ({
      curl: '',
      dmq: `dmq schema add --format ${schemaType.toLowerCase()}${options}${subject.startsWith('-') ? ' --' : ''} ${shell(subject)} FILE`,
    }),
    async preview({ schema }) {
      latest = schema;
      if (schema === textOf(base))
        return html`<p class="dim">Edit version ${base.version}. Each change is checked.</p>`;
      await new Promise(resolve => setTimeout(resolve, TYPING_PAUSE_MS));
      if (schema !== latest) return nothing;
      const test = await post(`/compatibility${versions}?verbose=true`, schema);
      const findings = findingsOf(test);
      return html`<p class=${test.is_compatible ? '' : 't-bad'} role="status">
          This schema is
          ${test.is_compatible ? '' : 'not '}compatible${test.report ? ` at the level ${test.report.level}` : ''}.
          ${findings.length ? '' : test.messages?.[0]}
        </p>
        ${findingList(findings)}`;
    },
    async submit({ schema }) {
      const { id } = await post(versions, schema);
      app.go(subjectPath(subject));
      return `${subject} has the schema with the id ${id}.`;
    },
  };
}

/** @param {string} subject @param {URLSearchParams} search @returns {import('./state.js').Page} */
function subjectPage(subject, search) {
  /** 0 means the latest version, and no comparison. */
  const chosen = { version: Number(search.get('version')) || 0, compare: Number(search.get('compare')) || 0 };
  const url = `${REGISTRY}/subjects/${segment(subject)}/versions`;
  const numbers = resource(async () => {
    /** @type {number[]} */ const all = await call(`${url}?deleted=true`);
    /** @type {number[]} */ const live = await call(url).catch(error => {
      if (error.status === 404) return [];
      throw error;
    });
    return { all, live: new Set(live), latest: live.at(-1) ?? all.at(-1) ?? 0 };
  });
  const settings = resource(async () => ({
    ...(await call(`${REGISTRY}/config/${segment(subject)}?defaultToGlobal=true`)),
    ...(await call(`${REGISTRY}/mode/${segment(subject)}?defaultToGlobal=true`)),
  }));
  const selected = () => chosen.version || numbers.data?.latest || 0;
  /** The older and the newer version of the comparison. */
  const pair = () =>
    chosen.compare && chosen.compare !== selected() ? [chosen.compare, selected()].sort((a, b) => a - b) : null;
  /** @param {number} number @returns {Promise<Version>} */
  const version = number => call(`${url}/${number}?deleted=true&details=true`);
  const content = resource(async () => {
    const [current, other] = await Promise.all([version(selected()), pair() && version(chosen.compare)]);
    if (!other) return { current, text: textOf(current) };
    const [older, newer] = [current, other].sort((a, b) => a.version - b.version);
    const { schema, schemaType, references, metadata } = newer;
    const test = await call(
      `${REGISTRY}/compatibility/subjects/${segment(subject)}/versions/${older.version}?verbose=true`,
      { method: 'POST', body: { schema, schemaType, references, metadata } },
    ).catch(error => ({ error }));
    return { current, comparison: { older, newer, test, lines: difference(wholeText(older), wholeText(newer)) } };
  });
  const choose = (/** @type {'version' | 'compare'} */ name, /** @type {number} */ number) => {
    chosen[name] = number;
    history.replaceState(
      null,
      '',
      `/schemas${query({ subject, version: chosen.version || '', compare: chosen.compare || '' })}`,
    );
    content.refresh();
  };
  const menu = (/** @type {'version' | 'compare'} */ name, /** @type {number} */ value) => {
    const { all = [], live } = numbers.data ?? {};
    const middle = all.indexOf(value || selected());
    return html`<select @change=${(/** @type {any} */ event) => choose(name, Number(event.target.value))}>
      ${name === 'compare' ? html`<option value="0" .selected=${!value}>none</option>` : nothing}${repeat(
        all.slice(Math.max(0, middle - OPTIONS_AROUND), middle + OPTIONS_AROUND + 1).reverse(),
        it => it,
        it => html`<option value=${it} .selected=${it === value}>${it}${live?.has(it) ? '' : ' (deleted)'}</option>`,
      )}
    </select>`;
  };
  const answer = () => {
    const { comparison } = content.data ?? {};
    const total = numbers.data?.live.size ?? 0;
    if (comparison) {
      const { older, newer, test } = comparison;
      const level = test.report?.level;
      const warnings = findingsOf(test).length;
      if (!level || level === 'NONE')
        return [
          `Version ${newer.version} of ${subject}, compared with version ${older.version}`,
          level ? 'The level NONE checks no compatibility.' : test.messages?.[0],
        ];
      return [
        `Version ${newer.version} of ${subject} is ${test.is_compatible ? '' : 'not '}compatible with version ` +
          `${older.version}${test.is_compatible && warnings ? `, with ${count(warnings, 'warning')}` : ''}.`,
        `The level is ${level}.`,
      ];
    }
    const [rule, isTransitive] = settings.data?.compatibilityLevel?.split('_') ?? [];
    return [
      total ? `${subject} has ${count(total, 'version')}.` : `${subject} is deleted. Its records can still be decoded.`,
      rule &&
        (RULES[rule]
          ? `${RULES[rule]} ${isTransitive ? 'all earlier versions' : 'the previous version'}.`
          : 'Any change is allowed.'),
    ];
  };
  const main = () => {
    const { comparison, text = '' } = content.data ?? {};
    if (!comparison)
      return html`<div class="panel lines"><pre>${colored(text.slice(0, TEXT_MAX))}</pre></div>
        ${text.length > TEXT_MAX ? html`<p class="faint">and ${exact(text.length - TEXT_MAX)} more characters</p>` : nothing}`;
    const { older, test, lines } = comparison;
    return html`${older.deleted ? html`<p class="dim">Compatibility checks ignore deleted versions.</p>` : failure(test.error)}
    ${findingList(findingsOf(test))}${lineList(lines)}`;
  };
  const panel = (/** @type {Version} */ it) => {
    const { compatibilityLevel, compatibilityPolicy, compatibilityGroup, mode } = settings.data ?? {};
    return html`<aside class="panel rec" aria-label="Version and settings">
      <h2>
        Version ${it.version}${it.deleted ? ' (deleted)' : ''}<button
          class="plain link right"
          @click=${() => copy(it.schema, 'schema')}
        >
          Copy the schema
        </button>
      </h2>
      ${pairs([
        ['Format', formatOf(it)],
        ['Id', it.id],
        ['GUID', it.guid && html`<code>${it.guid}</code>`],
        ['Registered', it.ts && html`<span title=${utc(it.ts)}>${moment(it.ts)}</span>`],
        ['By', it.user?.replace(/^User:(ANONYMOUS$)?/, '')],
      ])}
      ${
        it.references?.length
          ? html`<h3>References</h3>
              ${it.references.map(
                ({ name, subject: other, version }) =>
                  html`<p class="long">
                    <code>${name}</code>:
                    <a
                      class="link"
                      href=${subjectPath(
                        other.startsWith(':.') ? other : (/^:\.[^:]*:/.exec(subject)?.[0] ?? '') + other,
                        version,
                      )}
                      >${other}, version ${version}</a
                    >
                  </p>`,
              )}`
          : nothing
      }
      <h3>Settings of the subject</h3>
      ${pairs([
        ['Compatibility', compatibilityLevel],
        ['Policy', compatibilityPolicy],
        ['Group', compatibilityGroup],
        ['Mode', mode],
      ])}${failure(settings.error)}
    </aside>`;
  };
  return {
    title: subject,
    section: '/schemas',
    parent: '/schemas',
    interval: 10_000,
    async refresh() {
      await numbers.refresh();
      // A version does not change.
      if (numbers.data)
        await Promise.all([
          settings.refresh(),
          content.data?.current.version === selected() && !content.error ? null : content.refresh(),
        ]);
    },
    command() {
      const versions = pair();
      const number = selected() || 'latest';
      const end = subject.startsWith('-') ? '-- ' : '';
      if (!versions)
        return read(`${url}/${number}?deleted=true`, `dmq schema get ${end}${shell(`${subject}:${number}`)}`);
      return read(
        `${url}/{${versions.join()}}?deleted=true`,
        `dmq schema diff ${end}${shell(subject)} ${versions.join(' ')}`,
      );
    },
    view() {
      if (!numbers.data) return withoutData(subject, numbers.error);
      const [headline, note] = answer();
      const current = content.data?.current;
      return html`<section class="answer">
          <div class="acts">
            ${current ? html`<button @click=${() => openForm(registerVersion(subject, current))}>New version…</button>` : nothing}
          </div>
          <h1>${headline}</h1>
          <p>${note}</p>
        </section>
        ${failure(numbers.error ?? content.error)}
        <section>
          <div class="panel bar">
            <label>Version ${menu('version', selected())}</label
            >${numbers.data.all.length > 1 ? html`<label>Compare with ${menu('compare', chosen.compare)}</label>` : nothing}
          </div>
          ${
            content.data
              ? html`<div class="with-panel">
                  <div>${main()}</div>
                  ${panel(content.data.current)}
                </div>`
              : content.error
                ? nothing
                : html`<p class="dim">Loading…</p>`
          }
        </section>`;
    },
  };
}

/** @param {URLSearchParams} search */
export const schemasPage = search =>
  search.get('subject') ? subjectPage(search.get('subject') ?? '', search) : subjectsPage(search);
