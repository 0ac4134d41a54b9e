// @ts-check
/** Searches a topic backwards from its end. Each step reads a small part. Brokers limit the rate. */
import { call, path, query } from './api.js';
import { parseRecords } from './decoding.js';
import { interleave } from './format.js';
import { sample } from './histogram.js';

/** Number of offsets in a step. A response has at most 1 MiB of batches, so a step can need several. */
const STEP = 5000;
/** The search stops after this number of matches. */
export const MATCHES_MAX = 100;

/**
 * The parameter for a search text: a condition such as `value.total>100`, or a part of the value.
 * @param {string} text
 * @returns {Record<string, string>}
 */
export const filterOf = text =>
  /^(key|value|header)(\.[^=!<>]+)? *(!=|[=<>])/.test(text) ? { where: text } : { contains: text };

/** The partition that Kafka's producers choose for a key. @param {Uint8Array} key @param {number} partitions */
export function partitionOfKey(key, partitions) {
  const m = 0x5bd1e995;
  const tail = key.length & 3;
  const body = key.length - tail;
  let hash = 0x9747b28c ^ key.length;
  for (let i = 0; i < body; i += 4) {
    let word = Math.imul(key[i] | (key[i + 1] << 8) | (key[i + 2] << 16) | (key[i + 3] << 24), m);
    word = Math.imul(word ^ (word >>> 24), m);
    hash = Math.imul(hash, m) ^ word;
  }
  for (let i = tail - 1; i >= 0; i--) hash ^= key[body + i] << (8 * i);
  if (tail) hash = Math.imul(hash, m);
  hash = Math.imul(hash ^ (hash >>> 13), m);
  return ((hash ^ (hash >>> 15)) & 0x7fffffff) % partitions;
}

/**
 * Sorts records, the newest first. Producers set the timestamps, so within a partition the offset decides.
 * @template {{partition: number, offset: number, timestamp: number}} T @param {T[]} records @returns {T[]}
 */
export function newestFirst(records) {
  const ids = [...new Set(records.map(it => it.partition))].sort((a, b) => b - a);
  const partitions = ids.map(id => records.filter(it => it.partition === id).sort((a, b) => b.offset - a.offset));
  return interleave(partitions, (a, b) => b.timestamp - a.timestamp);
}

/**
 * `searchedFrom` has the first searched offset of each partition.
 * @typedef {{scanned: number, total: number, matches: any[], partitions: number[], spans:
 * import('./histogram.js').Span[], searchedFrom: Map<number, number>}} Progress
 */

/**
 * Finds the newest records with a key, a text in their value, or a condition. Reports the progress
 * after each step.
 * @param {{topic: string, partitions: number[], key: string, text: string, format: string, signal: AbortSignal,
 * report: (progress: Progress) => void}} request
 * @returns {Promise<void>} Resolves when the search and its histogram are complete.
 */
export async function search({ topic, partitions, key, text, format, signal, report }) {
  const get = (
    /** @type {number} */ id,
    /** @type {string} */ offset,
    /** @type {number} */ maxRecords,
    /** @type {Record<string, string>} */ filter = {},
  ) =>
    call(
      path`/api/v1/topics/${topic}/partitions/${id}/records` +
        query({ offset, maxRecords, format: 'base64', ...filter }),
      { signal, parse: parseRecords },
    );

  /** The part of each partition that is left. */
  const left = await Promise.all(
    partitions.map(async id => {
      const { logStartOffset, highWatermark } = await get(id, 'latest', 1);
      return { id, start: logStartOffset, end: highWatermark, size: highWatermark - logStartOffset };
    }),
  );
  const total = left.reduce((sum, part) => sum + part.end - part.start, 0);
  /** @type {any[]} */ let matches = [];
  /** @type {Progress['spans']} */ let spans = [];
  const progress = () => {
    const rest = left.reduce((sum, part) => sum + part.end - part.start, 0);
    report({
      scanned: total - rest,
      total,
      matches,
      partitions,
      spans,
      searchedFrom: new Map(left.map(it => [it.id, it.end])),
    });
  };
  progress();
  const readOne = async (/** @type {number} */ id, /** @type {number} */ offset) => {
    const [record] = (await get(id, String(offset), 1)).records;
    return record && { offset: record.offset, timestamp: record.timestamp };
  };
  // The search reports its own errors, and is useful without the histogram.
  const sampled = sample(
    left.map(it => ({ ...it })),
    readOne,
    found => {
      spans = found;
      progress();
    },
  ).catch(() => {});
  while (matches.length < MATCHES_MAX) {
    // The partition with the largest part left comes next, so that all are searched at the same speed.
    const part = left
      .filter(it => it.end > it.start)
      .sort((a, b) => (b.end - b.start) / b.size - (a.end - a.start) / a.size)[0];
    if (!part) break;
    const begin = Math.max(part.start, part.end - STEP);
    for (let next = begin; next < part.end;) {
      const page = await get(part.id, String(next), STEP, { format, key, ...filterOf(text) });
      matches = newestFirst([
        ...matches,
        ...page.records.filter((/** @type {any} */ record) => record.offset < part.end),
      ]);
      // Without progress, the rest was deleted in the meantime.
      if (page.nextOffset <= next) break;
      next = page.nextOffset;
    }
    part.end = begin;
    progress();
  }
  await sampled;
}
