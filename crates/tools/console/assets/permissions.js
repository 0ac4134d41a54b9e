// @ts-check
/** All permissions as sentences, and the rule that decides about a request. */
import { html, nothing } from './view.js';
import { call, query } from './api.js';
import { app, openForm, read, resource } from './state.js';
import { count, names, shell } from './format.js';
import {
  OPERATIONS,
  PERMISSIONS,
  RESOURCES,
  constant,
  control,
  grant,
  grantMissing,
  readPolicy,
  ruleTable,
  securityNote,
  userName,
} from './grants.js';
import { failure, withCode, withoutData } from './refusal.js';

const PAGE = { title: 'Permissions', section: '/permissions' };

const tabs = (/** @type {boolean} */ isWhy) =>
  html`<nav class="tabs" aria-label="Views">
    <a href="/permissions" aria-current=${isWhy ? nothing : 'page'}>All permissions</a>
    <a href="/permissions?tab=why" aria-current=${isWhy ? 'page' : nothing}>Why is this allowed?</a>
  </nav>`;

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function permissionsPage(search) {
  if (search.get('tab') === 'why') return whyPage(search);
  let filter = search.get('filter') ?? '';
  const url = () => `${PERMISSIONS}${query({ filter })}`;
  const list = resource(async () => ({ filter, ...(await call(url())) }));
  return {
    ...PAGE,
    interval: 15000,
    refresh: () => list.refresh(),
    command: () => read(url(), 'dmq acl list'),
    view() {
      const { data, error } = list;
      if (!data) return withoutData(PAGE.title, error);
      const superUsers = data.superUsers.map(userName);
      return html`<section class="answer">
          <div class="acts">
            <button @click=${() => openForm(grant({}, { remove: true }))}>Remove…</button
            ><button class="main" @click=${() => openForm(grant())}>Allow or deny…</button>
          </div>
          <h1>
            ${
              data.filter
                ? `${count(data.total, 'ACL')} with “${data.filter}”.`
                : data.total
                  ? `The cluster has ${count(data.total, 'ACL')}.`
                  : 'The cluster has no ACLs yet.'
            }
          </h1>
          <p>
            Each ACL allows or denies one operation.
            ${superUsers.length ? `${names(superUsers)} may do everything without them.` : ''}
          </p>
        </section>
        ${securityNote(data.authorization)}${tabs(false)}${failure(error)}
        ${
          data.total || filter || data.filter
            ? html`<label class="filter"
                ><span class="hidden">Filter</span
                ><input
                  data-filter
                  type="search"
                  placeholder="User, role, topic or operation"
                  .value=${filter}
                  spellcheck="false"
                  @input=${(/** @type {any} */ event) => {
                    filter = event.target.value;
                    list.refresh();
                  }}
              /></label>`
            : html`<div>
                <p class="dim">Give a user access to a topic:</p>
                <pre class="command">dmq allow alice produce orders</pre>
              </div>`
        }
        ${ruleTable(data)}`;
    },
  };
}

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
function whyPage(search) {
  const defaults = { user: '', operation: 'read', resource: 'topic', name: '', host: '' };
  const values = Object.fromEntries(Object.entries(defaults).map(([name, value]) => [name, search.get(name) ?? value]));
  const isCluster = () => values.resource === 'cluster';
  const missing = () => ({
    operation: constant(values.operation),
    resourceType: constant(values.resource),
    name: isCluster() ? 'kafka-cluster' : values.name,
  });
  const url = () =>
    `${PERMISSIONS}/why${query({ user: values.user || 'USER', ...missing(), name: missing().name || 'NAME', host: values.host })}`;
  const policy = resource(readPolicy);
  const answer = resource(async () => (values.user && missing().name ? call(url()) : null));
  const changed = () => {
    history.replaceState(null, '', `/permissions${query({ tab: 'why', ...values })}`);
    // The previous answer is about another request.
    answer.data = null;
    answer.refresh();
    app.update();
  };
  return {
    ...PAGE,
    interval: 15000,
    async refresh() {
      await policy.refresh();
      if (policy.data) await answer.refresh();
    },
    command: () =>
      read(
        url(),
        `dmq acl why ${shell(values.user || 'USER')} ${shell(values.operation)} ` +
          `${shell(`--${values.resource}`)}${
            isCluster() ? '' : ` ${shell(values.name || 'NAME')}`
          }${values.host && ` --host ${shell(values.host)}`}`,
      ),
    view() {
      if (!policy.data) return withoutData(PAGE.title, policy.error);
      const data = answer.error ? null : answer.data;
      return html`<section class="answer" role="status">
          ${
            data && !data.allowed && !data.acl
              ? html`<div class="acts">
                  <button class="main" @click=${() => openForm(grantMissing(values.user, missing(), values.host))}>
                    Allow…
                  </button>
                </div>`
              : nothing
          }
          <h1>${!data ? 'May a user do this?' : data.allowed ? 'Yes, this is allowed.' : 'No, this is refused.'}</h1>
          <p>
            ${
              data
                ? html`${data.acl ? 'This ACL decides' : 'The reason'}: ${withCode(data.reason)}.`
                : 'Describe a request to see the rule that decides about it.'
            }
          </p>
        </section>
        ${securityNote(policy.data.authorization)}${tabs(true)}
        <div class="controls">
          ${control('User', values, 'user', changed)}${control('Operation', values, 'operation', changed, {
            options: OPERATIONS.filter(it => it !== 'all'),
          })}
          ${control('Resource', values, 'resource', changed, {
            options: RESOURCES,
          })}${isCluster() ? nothing : control('Name', values, 'name', changed)}
          ${control('From the address', values, 'host', changed, { hint: '127.0.0.1' })}
        </div>
        ${failure(answer.error)}
        <p class="faint">
          A DENY takes precedence over each ALLOW. The answer includes the stored roles of the user, but not those from
          an identity provider.
        </p>`;
    },
  };
}
