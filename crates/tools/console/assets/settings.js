// @ts-check
/** The settings in effect for the cluster, a broker or a topic, with their sources. */
import { html, nothing, repeat } from './view.js';
import { call, path, query } from './api.js';
import { app, change, openForm, read, resource } from './state.js';
import { count, names, shell } from './format.js';
import { failure, withCode, withoutData } from './refusal.js';

/**
 * Without a property, the owner is the cluster.
 * @typedef {{topic?: string, broker?: string | number, group?: string}} Owner
 */
/** @typedef {{value: string, source: string, text: string, inForce?: string}} Value */
/**
 * `own` is the value that the owner stores.
 * @typedef {Value & {name: string, own?: string, exceptions?: (Value & {brokerId: number})[], locked?: string,
 * allowed: string, doc: string}} Setting
 */

/** The name of an owner in sentences, the path that changes its settings, and the command. @param {Owner} owner */
function locate({ topic, broker, group }) {
  if (topic)
    return { name: topic, url: path`/api/v1/metadata/topics/${topic}`, dmq: `dmq topic config ${shell(topic)}` };
  if (group)
    return {
      name: `group ${group}`,
      url: path`/api/v1/metadata/groups/${group}/configs`,
      dmq: `dmq group config ${shell(group)}`,
    };
  if (broker != null)
    return {
      name: `broker ${broker}`,
      url: path`/api/v1/metadata/brokers/${broker}/configs`,
      dmq: `dmq broker config ${shell(String(broker))}`,
    };
  return { name: 'all brokers', url: '/api/v1/metadata/broker-configs', dmq: 'dmq cluster config' };
}

/**
 * The command and the request of an action that changes settings. `null` resets one.
 * @param {Owner} owner @param {(values: Record<string, string>) => Record<string, string | null>} configsOf
 * @returns {Pick<import('./state.js').Action, 'command' | 'submit'>}
 */
function patch(owner, configsOf) {
  const { name, url, dmq } = locate(owner);
  const flag = (/** @type {[string, string | null]} */ [setting, value]) =>
    value == null ? ` --reset ${shell(setting)}` : ` -c ${shell(`${setting}=${value}`)}`;
  return {
    command: values =>
      change('PATCH', url, { configs: configsOf(values) }, dmq + Object.entries(configsOf(values)).map(flag).join('')),
    async submit(values) {
      const configs = configsOf(values);
      await call(url, { method: 'PATCH', body: { configs } });
      return `Changed ${names(Object.keys(configs))} of ${name}.`;
    },
  };
}

/**
 * @param {Owner} owner
 * @param {Setting} [setting] Without one, the form asks for the name.
 * @returns {import('./state.js').Action}
 */
export const changeSetting = (owner, setting) => ({
  title: `Change ${setting?.name ?? 'a setting'} of ${locate(owner).name}`,
  text: setting
    ? `${setting.doc.replaceAll('`', '')} It must be ${setting.allowed.replaceAll('`', '')}.`
    : 'Settings have Kafka’s names.',
  fields: [
    ...(setting ? [] : [{ name: 'setting', label: 'Setting' }]),
    // A value such as `7 d` is valid input without its space.
    {
      name: 'value',
      label: 'Value',
      value: setting && (/^\d+ \S+$/.test(setting.text) ? setting.text.replace(' ', '') : setting.value),
      optional: setting?.allowed.includes('empty'),
      hint: 'times and sizes can have a unit: 7d, 1GiB',
    },
  ],
  button: 'Change',
  ...patch(owner, values => ({ [setting?.name ?? values.setting]: values.value })),
});

/** @param {Owner} owner @param {Setting} setting @returns {import('./state.js').Action} */
const resetSetting = (owner, { name }) => ({
  title: `Reset ${name} of ${locate(owner).name}`,
  text:
    `This removes the stored value. ` +
    `${
      owner.topic
        ? 'The topic then uses the value of the brokers'
        : owner.broker == null
          ? 'Each broker then uses its start option or the default'
          : 'The broker then uses the value of the cluster, its start option or the default'
    }.`,
  fields: [],
  button: 'Reset',
  ...patch(owner, () => ({ [name]: null })),
});

/**
 * Restores the settings before a change.
 * @param {import('./events.js').Event} event
 * @returns {import('./state.js').Action}
 */
export function restoreSettings({ entry, settings = [] }) {
  const { topicName: topic, brokerId: broker, groupId: group } = entry?.after ?? {};
  const owner = { topic, broker, group };
  const changed = settings.filter(it => it.before !== it.after);
  return {
    title: `Undo the change of ${locate(owner).name}`,
    text: `These settings get their earlier values: ${changed.map(it => `${it.name} = ${it.before ?? 'default'}`).join(', ')}.`,
    fields: [],
    button: 'Undo',
    ...patch(owner, () => Object.fromEntries(changed.map(({ name }) => [name, entry?.before?.[name] ?? null]))),
  };
}

/** @type {{name: string, note: string, path: string}[] | undefined} */ let known;

/** The names of all settings, for the search. A topic setting leads to the default of the brokers. */
export async function settingNames() {
  if (known) return known;
  /** @type {{broker: string[], topic: string[]}} */ const { broker, topic } = await call('/api/v1/settings/names');
  const link = (/** @type {string} */ name, /** @type {string} */ note) => ({
    name,
    note,
    path: `/settings${query({ filter: name })}`,
  });
  return (known = [
    ...broker.map(name => link(name, 'broker setting')),
    ...topic.filter(name => !broker.includes(name)).map(name => link(name, 'topic setting')),
  ]);
}

const isSet = (/** @type {Setting} */ it) => it.source !== 'default' || it.own != null || Boolean(it.exceptions);

/** @param {Owner} owner @param {Setting} setting */
function settingRow(owner, setting) {
  const { name, value, text, source, inForce, own, exceptions = [], locked, doc } = setting;
  return html`<tr>
    <td class="wrap"><code>${name}</code><small class="wide">${withCode(doc)}</small></td>
    <td class="wrap">
      <span class=${isSet(setting) ? 'own' : ''} title=${value}>${text}</span
      >${inForce ? html`<small>in force: ${inForce}, all replicas</small>` : nothing}${exceptions.map(
        it =>
          html`<small
            ><a class="link" href=${`/brokers/${it.brokerId}`}>${it.brokerId}</a>: ${it.text} (${it.source})</small
          >`,
      )}<small class="narrow">${source}</small>
    </td>
    <td class=${isSet(setting) ? 'wide' : 'wide faint'}>${source}</td>
    <td class="actions">
      ${
        own == null
          ? nothing
          : html`<button
              class="plain link"
              aria-label=${`Reset ${name}`}
              @click=${() => openForm(resetSetting(owner, setting))}
            >
              Reset…
            </button>`
      }${
        locked
          ? html`<span class="faint note wide">${locked}</span>`
          : html`<button
              class="plain link"
              aria-label=${`Change ${name}`}
              @click=${() => openForm(changeSetting(owner, setting))}
            >
              Change…
            </button>`
      }
    </td>
  </tr>`;
}

/** A table of settings with a search. Those that are set come first. @param {Owner} owner @param {string} [filter] */
export function settingsTable(owner, filter = '') {
  const url = `/api/v1/settings${query({ topic: owner.topic, broker: owner.broker })}`;
  const list = resource(() => /** @type {Promise<{settings: Setting[], missingBrokers: number[]}>} */ (call(url)));
  // The page of a broker has other subjects, too.
  let showsDefaults = owner.broker == null;
  return {
    list,
    refresh: list.refresh,
    command: () => read(url, locate(owner).dmq),
    view() {
      if (!list.data) return list.error ? failure(list.error) : html`<p class="dim">Loading…</p>`;
      const { settings, missingBrokers: missing } = list.data;
      const wanted = filter.trim().toLowerCase();
      const matching = settings.filter(it => `${it.name} ${it.source} ${it.doc}`.toLowerCase().includes(wanted));
      const rank = (/** @type {Setting} */ it) => 2 * Number(!it.name.includes(wanted)) + Number(!isSet(it));
      const shown = matching.filter(it => showsDefaults || wanted || isSet(it)).sort((a, b) => rank(a) - rank(b));
      return html`${failure(list.error)}
        <div class="head">
          <h2>Settings in effect</h2>
          <input
            class="right"
            data-filter
            type="search"
            aria-label="Search the settings"
            placeholder="Search"
            spellcheck="false"
            .value=${filter}
            @input=${(/** @type {any} */ event) => {
              filter = event.target.value;
              app.update();
            }}
          />
        </div>
        ${
          missing.length
            ? html`<p class="t-warn" role="status">
                The start options of these brokers are unknown, because they do not respond: ${missing.join(', ')}
              </p>`
            : nothing
        }
        ${
          shown.length
            ? html`<table class="settings">
                <thead>
                  <tr>
                    <th>Setting</th>
                    <th>Value</th>
                    <th class="wide">Source</th>
                    <th><span class="hidden">Actions</span></th>
                  </tr>
                </thead>
                <tbody>
                  ${repeat(
                    shown,
                    it => it.name,
                    it => settingRow(owner, it),
                  )}
                </tbody>
              </table>`
            : html`<p class="dim">
                ${
                  !wanted
                    ? 'All settings have their defaults.'
                    : owner.topic
                      ? 'No setting matches.'
                      : 'No setting matches. Topics have further settings on their own pages.'
                }
              </p>`
        }
        ${
          shown.length < matching.length
            ? html`<p>
                <button
                  @click=${() => {
                    showsDefaults = true;
                    app.update();
                  }}
                >
                  Show all ${count(matching.length, 'setting')}
                </button>
              </p>`
            : nothing
        }`;
    },
  };
}

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function settingsPage(search) {
  const table = settingsTable({}, search.get('filter') ?? '');
  return {
    title: 'Settings',
    section: '/settings',
    interval: 10000,
    refresh: table.refresh,
    command: table.command,
    view() {
      const { data, error } = table.list;
      if (!data) return withoutData('Settings', error);
      const set = data.settings.filter(isSet).length;
      return html`<section class="answer">
          <h1>
            ${
              set
                ? `${count(set, 'setting')} of the brokers ${set === 1 ? 'is' : 'are'} set; the others have their defaults.`
                : 'All settings of the brokers have their defaults.'
            }
          </h1>
          <p>
            The value of a topic comes first, then those stored for one broker and for the cluster, then the start
            options of a broker.
          </p>
        </section>
        <section>${table.view()}</section>`;
    },
  };
}
