// @ts-check
/** The state that all pages share. */
import { ApiError } from './api.js';
import { shell } from './format.js';

/** The same request in a terminal. @typedef {{curl: string, dmq: string}} Command */
/**
 * A page. `view` is called after each change; `refresh` when the page opens, and then at intervals.
 * @typedef {object} Page
 * @property {string} title
 * @property {string} section The entry in the navigation.
 * @property {string} [parent] The path of the list that contains the subject.
 * @property {() => unknown} view
 * @property {() => Command} command
 * @property {() => Promise<void>} [refresh]
 * @property {() => Promise<void>} [reload] Like `refresh`, after a change by the user.
 * @property {number} [interval] In milliseconds.
 * @property {'first' | 'later'} [loads] In a new tab, `refresh` runs before the first drawing or after it. By default,
 * both begin together.
 * @property {() => void} [close]
 * @property {() => number | undefined} [moment] The time that the page shows, unless it is live.
 */
/**
 * An input of a form.
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {string} [value]
 * @property {string} [hint]
 * @property {'text' | 'area' | 'number' | 'password'} [type]
 * @property {string[]} [options] The only valid values.
 * @property {string[]} [suggestions] Values that the browser offers while the user types.
 * @property {number} [rows] The height of an area.
 * @property {boolean} [optional]
 * @property {(values: Record<string, string>) => boolean} [when] Whether the form shows the field.
 */
/**
 * The result of an action that stays open until the user closes it.
 * @typedef {{title: string, view: () => unknown}} Receipt
 */
/**
 * A change of the cluster, as a form over the page.
 * @typedef {object} Action
 * @property {string} title
 * @property {string} [text]
 * @property {Field[]} fields
 * @property {string} button
 * @property {string} [confirm] The name that must be typed before a destructive action.
 * @property {(values: Record<string, string>) => Command} command
 * @property {(values: Record<string, string>) => Promise<unknown>} [preview] Shows the effect without a change.
 * @property {(values: Record<string, string>) => Promise<string | Receipt | void>} submit Returns a message or a
 * receipt.
 */

export const app = {
  /** The last overview of the cluster. @type {any} */ overview: null,
  /** The time at which it arrived. */ receivedAt: 0,
  /** @type {{user: string | null, mustLogIn: boolean, readOnly: boolean, isLocal: boolean, version: string} | null} */ session:
    null,
  /** @type {Page | null} */ page: null,
  /** @type {Action | null} */ action: null,
  /** The result of the last action. */ notice: '',
  /** Shows the current state. `app.js` replaces it. */ update() {},
  /** Opens a page of the console. @param {string} _path */ go(_path) {},
};

/** Opens the form of an action. @param {Action} action */
export const openForm = action => {
  app.action = action;
  app.update();
};

/** The pause after a request without the permission. The audit log contains each of them. */
const REFUSAL_PAUSE_MS = 60000;

/**
 * Data of a page. After a failed request, it keeps the last data and has an error.
 * @template T @param {() => Promise<T>} load
 */
export function resource(load) {
  let latest = 0;
  let failedAt = 0;
  const self = {
    /** @type {T | null} */ data: null,
    /** @type {ApiError | null} */ error: null,
    async refresh() {
      if (self.error?.status === 403 && Date.now() - failedAt < REFUSAL_PAUSE_MS) return;
      const request = ++latest;
      try {
        const data = await load();
        // A later request may have been faster.
        if (request !== latest) return;
        self.data = data;
        self.error = null;
      } catch (error) {
        if (request !== latest) return;
        failedAt = Date.now();
        self.error = error instanceof ApiError ? error : new ApiError(String(error), 'UNKNOWN', 0);
        if (self.error.status === 401 && app.session && !app.session.mustLogIn)
          app.session = { ...app.session, mustLogIn: true };
      }
      app.update();
    },
  };
  return self;
}

/**
 * Keeps the order of rows while the pointer is over them, so that no row moves under it.
 * @template T @param {T[]} old @param {T[]} rows @param {(row: T) => unknown} key
 */
export function steady(old, rows, key) {
  if (!document.querySelector('tbody:hover')) return rows;
  const places = new Map(old.map((row, i) => [key(row), i]));
  const place = (/** @type {T} */ row) => places.get(key(row)) ?? places.size;
  return [...rows].sort((a, b) => place(a) - place(b));
}

/** Copies a text. Browsers allow this only on localhost and with HTTPS. @param {string} text @param {string} name */
export async function copy(text, name) {
  try {
    await navigator.clipboard.writeText(text);
    app.notice = `Copied the ${name}.`;
  } catch {
    app.notice = `The browser does not allow this page to copy the ${name}.`;
  }
  app.update();
}

/**
 * Returns a function that calls `action` at most once in this time.
 * @param {number} ms
 * @param {() => Promise<unknown>} action
 */
export function atMostEvery(ms, action) {
  let due = 0;
  return async () => {
    if (Date.now() < due) return;
    due = Date.now() + ms;
    await action();
  };
}

/**
 * Adds the user of the session to `curl`, which then asks for the password.
 * @param {Command} command
 * @returns {Command}
 */
export const withLogin = ({ curl, dmq }) => ({
  curl: curl && app.session?.user ? `curl -u ${shell(app.session.user)}${curl.slice(4)}` : curl,
  dmq,
});

/** The command for a read. @param {string} path @param {string} dmq @returns {Command} */
export const read = (path, dmq) => {
  const url = `${location.host}${path}`;
  return { curl: `curl -s ${/[?&]/.test(url) ? `'${url}'` : url} | jq`, dmq };
};

/**
 * The command for a change.
 * @param {string} method
 * @param {string} path
 * @param {unknown} body
 * @param {string} dmq
 * @returns {Command}
 */
export const change = (method, path, body, dmq) => {
  const data = body === undefined ? '' : ` -H 'content-type: application/json' -d ${shell(JSON.stringify(body))}`;
  const verb = method === 'POST' && body !== undefined ? '' : ` -X ${method}`;
  return { curl: `curl -s${verb} '${location.host}${path}'${data}`, dmq };
};
