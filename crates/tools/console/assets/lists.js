// @ts-check
/** Lists that the console filters, sorts and returns one page of rows at a time. */
import { html, nothing, repeat } from './view.js';
import { call, query } from './api.js';
import { app, read, resource, steady } from './state.js';
import { count, exact } from './format.js';

const ROWS = 100;

/**
 * The largest width for which columns, limited to it, need `excess` less in total. The widest
 * columns shrink first, so a long value never displaces a short one.
 * @param {number[]} widths @param {number} excess
 */
export function widthLimit(widths, excess) {
  const sorted = [...widths].sort((a, b) => b - a);
  let rest = -excess;
  for (const [i, width] of sorted.entries()) {
    rest += width;
    if (rest / (i + 1) >= (sorted[i + 1] ?? 0)) return Math.floor(rest / (i + 1));
  }
  return 0;
}

/**
 * Shortens the cells of the class `cut` in tables that are too wide. CSS alone cannot do this: it
 * shrinks all such columns by the same factor.
 */
function fitTables() {
  const tables = [...document.querySelectorAll('table')].filter(table => table.querySelector('.cut'));
  for (const table of tables) table.style.removeProperty('--cut');
  // All tables are measured before any is changed, which needs only one layout.
  const limits = tables.map(table => {
    const parent = /** @type {HTMLElement} */ (table.parentElement), style = getComputedStyle(parent);
    // In a grid, the table has the first column.
    const room = parseFloat(style.gridTemplateColumns) || parent.clientWidth - parseFloat(style.paddingLeft) - parseFloat(style.paddingRight);
    const excess = table.offsetWidth - room;
    if (excess < 1) return null;
    const cells = /** @type {HTMLElement[]} */ ([...table.querySelectorAll('.cut')]);
    return widthLimit([...new Map(cells.map(cell => [cell.offsetLeft, cell.offsetWidth])).values()], excess + 1);
  });
  tables.forEach((table, i) => { if (limits[i] != null) table.style.setProperty('--cut', `${limits[i]}px`); });
}

/** Fits all tables after each change of the page or the window, before the browser draws them. */
export function keepTablesFitted() {
  new MutationObserver(fitTables).observe(document.body, { subtree: true, childList: true, characterData: true, attributeFilter: ['open'] });
  addEventListener('resize', fitTables);
}

/**
 * @template Row
 * @typedef {object} List
 * @property {string} title
 * @property {string} section
 * @property {string} url
 * @property {string} dmq
 * @property {string} noun
 * @property {{name: string, sort: string, number?: boolean, wide?: boolean}[]} columns The first one sorts upwards.
 * @property {string} sort The column that is sorted first.
 * @property {(row: Row) => unknown} key
 * @property {(row: Row) => import('./view.js').Template} row
 * @property {(overview: any) => string} headline
 * @property {() => unknown} [buttons]
 * @property {() => unknown} empty
 */

/** @template Row @param {List<Row>} list @returns {import('./state.js').Page} */
export function listPage(list) {
  let filter = '', sort = list.sort, descending = sort !== 'name', offset = 0;
  /** @type {Row[]} */ let shown = [];
  const url = () => `${list.url}${query({ filter, sort, descending, offset, limit: ROWS })}`;
  const rows = resource(async () => {
    const { rows, total } = await call(url());
    shown = steady(shown, rows, list.key);
    return { total };
  });
  const change = () => { app.update(); rows.refresh(); };
  const sortBy = (/** @type {string} */ column) => {
    descending = column === sort ? !descending : column !== 'name';
    sort = column;
    offset = 0;
    change();
  };
  const head = (/** @type {any} */ column) => html`<th class=${`${column.number ? 'num' : ''} ${column.wide ? 'wide' : ''}`}
    aria-sort=${column.sort === sort ? (descending ? 'descending' : 'ascending') : nothing}>${column.sort
      ? html`<button class="plain" @click=${() => sortBy(column.sort)}>${column.name}${column.sort === sort ? (descending ? ' ↓' : ' ↑') : ''}</button>` : column.name}</th>`;
  return {
    title: list.title, section: list.section, interval: 2000, loads: 'first', refresh: () => rows.refresh(),
    command: () => read(url(), list.dmq),
    view() {
      const total = rows.data?.total ?? 0;
      return html`<section class="answer"><div class="acts">${list.buttons?.() ?? nothing}</div><h1>${app.overview ? list.headline(app.overview) : list.title}</h1>
          <p>${rows.data ? count(total, list.noun) : 'Loading…'}${filter ? ` with “${filter}”` : ''}</p></section>
        <label class="filter"><span class="hidden">Filter by name</span><input data-filter type="search" placeholder="Filter by name" .value=${filter} spellcheck="false"
          @input=${(/** @type {Event} */ event) => { filter = /** @type {HTMLInputElement} */ (event.target).value; offset = 0; change(); }}></label>
        ${rows.error ? html`<p class="t-bad" role="alert">${rows.error.message}</p>` : nothing}
        ${total ? html`<table><thead><tr>${list.columns.map(head)}</tr></thead><tbody>${repeat(shown, list.key, list.row)}</tbody></table>`
          : rows.data && !filter ? list.empty() : nothing}
        ${total > ROWS ? html`<p class="pager"><button ?disabled=${!offset} @click=${() => { offset = Math.max(0, offset - ROWS); change(); }}>Previous</button>
          ${exact(offset + 1)} to ${exact(Math.min(total, offset + ROWS))} of ${exact(total)}
          <button ?disabled=${offset + ROWS >= total} @click=${() => { offset += ROWS; change(); }}>Next</button></p>` : nothing}`;
    },
  };
}
