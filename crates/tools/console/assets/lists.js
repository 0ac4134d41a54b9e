// @ts-check
/** Lists that the console filters, sorts and returns one page of rows at a time. */
import { html, nothing, repeat } from './view.js';
import { call, query } from './api.js';
import { app, read, resource, steady } from './state.js';
import { count, exact } from './format.js';
import { heading } from './charts.js';

const ROWS = 100;
/** The number of rows with a trend. Each one needs a request. */
const TRENDS_MAX = 25;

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
    const parent = /** @type {HTMLElement} */ (table.parentElement);
    const style = getComputedStyle(parent);
    // In a grid, the table has the first column.
    const room =
      parseFloat(style.gridTemplateColumns) ||
      parent.clientWidth - parseFloat(style.paddingLeft) - parseFloat(style.paddingRight);
    const excess = table.offsetWidth - room;
    if (excess < 1) return null;
    const cells = /** @type {HTMLTableCellElement[]} */ ([...table.querySelectorAll('.cut')]).filter(
      cell => cell.offsetWidth,
    );
    // A cell that spans columns counts only if no other begins at the same place.
    cells.sort((a, b) => b.colSpan - a.colSpan);
    return widthLimit([...new Map(cells.map(cell => [cell.offsetLeft, cell.offsetWidth])).values()], excess + 1);
  });
  tables.forEach((table, i) => {
    if (limits[i] != null) table.style.setProperty('--cut', `${limits[i]}px`);
  });
}

/** Fits all tables after each change of the page or the window, before the browser draws them. */
export function keepTablesFitted() {
  new MutationObserver(fitTables).observe(document.body, {
    subtree: true,
    childList: true,
    characterData: true,
    attributeFilter: ['open'],
  });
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
 * @property {{name: string, sort: string, number?: boolean, wide?: boolean, isTrend?: boolean}[]} columns The first
 * one sorts upwards.
 * @property {string} sort The column that is sorted first.
 * @property {(row: Row) => unknown} key
 * @property {(row: Row) => import('./view.js').Template} row
 * @property {(overview: any) => string} headline
 * @property {() => unknown} [buttons]
 * @property {() => unknown} empty
 * @property {string | null} [filter] The first filter.
 * @property {(filter: string) => unknown} [below] Follows the list.
 * @property {(overview: any) => unknown} [note] Follows the number of rows.
 * @property {(overview: any) => number} [internal] The number of rows that are shown only on request.
 * @property {(first: Row[]) => void} [loadDetails] Receives the first rows, after they are drawn.
 */

/** @template Row @param {List<Row>} list @returns {import('./state.js').Page} */
export function listPage(list) {
  let filter = list.filter ?? '';
  let sort = list.sort;
  let descending = sort !== 'name';
  let offset = 0;
  let internal = false;
  /** @type {Row[]} */ let shown = [];
  const url = () =>
    `${list.url}${query({ filter, sort, descending, offset, limit: ROWS, ...(internal && { internal }) })}`;
  const rows = resource(async () => {
    const { rows, total } = await call(url());
    shown = steady(shown, rows, list.key);
    globalThis.requestAnimationFrame?.(() => setTimeout(() => list.loadDetails?.(shown.slice(0, TRENDS_MAX))));
    return { total };
  });
  const change = () => {
    app.update();
    rows.refresh();
  };
  const sortBy = (/** @type {string} */ column) => {
    descending = column === sort ? !descending : column !== 'name';
    sort = column;
    offset = 0;
    change();
  };
  const internalSwitch = () => {
    const number = app.overview && list.internal?.(app.overview);
    return number
      ? html`<label class="dim"
          ><input
            type="checkbox"
            .checked=${internal}
            @change=${() => {
              internal = !internal;
              offset = 0;
              change();
            }}
          />
          Show ${count(number, `internal ${list.noun}`)}</label
        >`
      : nothing;
  };
  const head = (/** @type {any} */ column) =>
    column.isTrend
      ? html`<th class="trend wide"><span class="hidden">${column.name}</span></th>`
      : html`<th
          class=${`${column.number ? 'num' : ''} ${column.wide ? 'wide' : ''}`}
          aria-sort=${column.sort === sort ? (descending ? 'descending' : 'ascending') : nothing}
        >
          ${
            column.sort
              ? html`<button class="plain" @click=${() => sortBy(column.sort)}>
                  ${column.name}${column.sort === sort ? (descending ? ' ↓' : ' ↑') : ''}
                </button>`
              : column.name
          }
        </th>`;
  return {
    title: list.title,
    section: list.section,
    interval: 2000,
    loads: 'first',
    refresh: () => rows.refresh(),
    command: () => read(url(), internal ? `${list.dmq} --all` : list.dmq),
    view() {
      const total = rows.data?.total ?? 0;
      return html`<section class="answer">
          <div class="acts">${list.buttons?.() ?? nothing}</div>
          ${heading(app.overview ? list.headline(app.overview) : list.title)}
          <p>
            ${rows.data ? count(total, list.noun) : 'Loading…'}${filter ? ` with “${filter}”` : ''}${rows.data ? '. ' : ''}${
              rows.data && app.overview ? list.note?.(app.overview) : nothing
            }
          </p>
        </section>
        <div class="filters">
          ${filterInput(filter, text => {
            filter = text;
            offset = 0;
            change();
          })}${internalSwitch()}
        </div>
        ${rows.error ? html`<p class="t-bad" role="alert">${rows.error.message}</p>` : nothing}
        ${
          total
            ? html`<table class="list">
                <thead>
                  <tr>
                    ${list.columns.map(head)}
                  </tr>
                </thead>
                <tbody>
                  ${repeat(shown, list.key, list.row)}
                </tbody>
              </table>`
            : rows.data && !filter
              ? list.empty()
              : nothing
        }
        ${
          total > ROWS
            ? html`<p class="pager">
                <button
                  ?disabled=${!offset}
                  @click=${() => {
                    offset = Math.max(0, offset - ROWS);
                    change();
                  }}
                >
                  Previous
                </button>
                ${exact(offset + 1)} to ${exact(Math.min(total, offset + ROWS))} of ${exact(total)}
                <button
                  ?disabled=${offset + ROWS >= total}
                  @click=${() => {
                    offset += ROWS;
                    change();
                  }}
                >
                  Next
                </button>
              </p>`
            : nothing
        }${list.below?.(filter)}`;
    },
  };
}

/** The input that filters a list. @param {string} filter @param {(text: string) => void} set */
export const filterInput = (filter, set) =>
  html`<label class="filter"
    ><span class="hidden">Filter by name</span
    ><input
      data-filter
      type="search"
      placeholder="Filter by name"
      .value=${filter}
      spellcheck="false"
      @input=${(/** @type {Event} */ event) => set(/** @type {HTMLInputElement} */ (event.target).value)}
  /></label>`;
