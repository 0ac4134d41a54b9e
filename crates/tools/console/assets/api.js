// @ts-check
/** Requests to the console, which forwards them to the cluster. */

/** An error response, or a missing one. */
export class ApiError extends Error {
  /** @param {string} message @param {string} code @param {number} status @param {Record<string, unknown>} fields */
  constructor(message, code, status, fields = {}) {
    super(message);
    this.code = code;
    this.status = status;
    this.fields = fields;
  }
}

/** A random UUID as an idempotency key. `crypto.randomUUID` exists only on localhost and with HTTPS. */
export const randomKey = () =>
  'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'.replace(/x/g, () =>
    (crypto.getRandomValues(new Uint8Array(1))[0] % 16).toString(16),
  );

/**
 * Sends a request and returns the JSON of its response.
 * `json` is the exact text of a body. `parse` reads a successful response.
 * @param {string} path
 * @param {{method?: string, body?: unknown, json?: string, signal?: AbortSignal, parse?: (text: string) => any}}
 * [options]
 * @returns {Promise<any>}
 */
export async function call(
  path,
  { method = 'GET', body, json: sent = JSON.stringify(body), signal, parse = JSON.parse } = {},
) {
  // Some browsers use a preloaded response only for a request without additional headers.
  /** @type {Record<string, string>} */ const headers = /^\/api\/v1\/(session|overview|lists)\b/.test(path)
    ? {}
    : { accept: 'application/json' };
  if (method !== 'GET') {
    // Proves that no other site sends the request.
    headers['x-dmq-console'] = '1';
    if (/^\/api\/v1\/(metadata|kv)\//.test(path)) headers['idempotency-key'] = randomKey();
  }
  if (sent !== undefined) headers['content-type'] = 'application/json';
  let response;
  try {
    response = await fetch(path, { method, headers, signal, body: sent });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new ApiError('The console does not respond.', 'NO_RESPONSE', 0);
  }
  const text = await response.text();
  let json = null;
  try {
    json = text ? (response.ok ? parse : JSON.parse)(text) : null;
  } catch {
    throw new ApiError(`The response is invalid (status ${response.status}).`, 'INVALID_RESPONSE', response.status);
  }
  if (response.ok) return json;
  // The schema registry has `error_code` and `message` instead.
  const code = json?.code ?? (json?.error_code === 40301 ? 'PERMISSION_DENIED' : 'UNKNOWN');
  throw new ApiError(
    json?.detail ?? json?.message ?? `The request failed with status ${response.status}.`,
    code,
    response.status,
    json ?? {},
  );
}

/** Also encodes the characters that have a meaning in a shell. @param {string | number} value */
const encode = value =>
  encodeURIComponent(value).replace(/[!'()*]/g, char => `%${char.charCodeAt(0).toString(16).toUpperCase()}`);

/**
 * A path with encoded names: path`/api/v1/groups/${name}`.
 * @param {TemplateStringsArray} strings
 * @param {...(string | number)} values
 */
export const path = (strings, ...values) =>
  strings.map((string, i) => string + (i < values.length ? encode(values[i]) : '')).join('');

/** A query string without empty values. @param {Record<string, string | number | boolean | null | undefined>} values */
export function query(values) {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(values)) {
    if (value !== '' && value != null && value !== false) search.set(name, String(value));
  }
  const text = search.toString();
  return text && `?${text}`;
}
