// @ts-check
/** The difference between two texts, by lines. */

/** Unchanged lines before and after each change. */
const CONTEXT = 3;
/** With more pairs of lines, the whole changed part appears as removed and added. */
const PAIRS_MAX = 4_000_000;

/** @typedef {{kind: 'same' | 'removed' | 'added' | 'skipped', text: string}} Line */

/**
 * Returns all lines of both texts. A comma at the end of a line is not a change.
 * @param {string[]} old
 * @param {string[]} now
 * @returns {Line[]}
 */
function align(old, now) {
  const [a, b] = [old, now].map(lines => lines.map(line => line.replace(/,$/, '')));
  let start = 0;
  let end = 0;
  while (start < Math.min(a.length, b.length) && a[start] === b[start]) start++;
  while (start + end < Math.min(a.length, b.length) && a.at(-1 - end) === b.at(-1 - end)) end++;
  const rows = a.length - start - end;
  const columns = b.length - start - end;
  const isSmall = rows * columns <= PAIRS_MAX;
  // The length of the longest common subsequence after each pair of lines.
  const common = new Uint16Array(isSmall ? (rows + 1) * (columns + 1) : 0);
  const at = (/** @type {number} */ i, /** @type {number} */ j) => common[i * (columns + 1) + j] ?? 0;
  for (let i = rows - 1; isSmall && i >= 0; i--) {
    for (let j = columns - 1; j >= 0; j--)
      common[i * (columns + 1) + j] =
        a[start + i] === b[start + j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
  }
  const same = (/** @type {string} */ text) => /** @type {Line} */ ({ kind: 'same', text });
  const lines = now.slice(0, start).map(same);
  for (let i = 0, j = 0; i < rows || j < columns;) {
    if (i < rows && j < columns && a[start + i] === b[start + j]) {
      lines.push(same(now[start + j++]));
      i++;
    } else if (j === columns || (i < rows && at(i + 1, j) >= at(i, j + 1)))
      lines.push({ kind: 'removed', text: old[start + i++] });
    else lines.push({ kind: 'added', text: now[start + j++] });
  }
  return lines.concat(now.slice(now.length - end).map(same));
}

/**
 * Returns the changed lines with their surroundings, or none if the texts are equal.
 * @param {string} old
 * @param {string} now
 * @returns {Line[]}
 */
export function difference(old, now) {
  const all = align(old.split('\n'), now.split('\n'));
  const isShown = all.map((_, i) =>
    all.slice(Math.max(0, i - CONTEXT), i + CONTEXT + 1).some(it => it.kind !== 'same'),
  );
  if (!isShown.includes(true)) return [];
  return all.flatMap((line, i) =>
    isShown[i] ? [line] : i === 0 || isShown[i - 1] ? [{ kind: 'skipped', text: '…' }] : [],
  );
}
