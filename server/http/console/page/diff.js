// The lines in which two texts differ.

/** @typedef {{mark: ' ' | '-' | '+', line: string}} DiffLine */

// Pairs of lines that are compared. Beyond it, the middle counts as replaced as a whole.
const PAIRS_MAX = 4000000;

/** @param {DiffLine['mark']} mark @param {string[]} lines @returns {DiffLine[]} */
function marked(mark, lines) {
  return lines.map((line) => ({mark, line}));
}

/**
 * By the longest common subsequence.
 * @param {string[]} a
 * @param {string[]} b
 */
function diffMiddle(a, b) {
  const width = b.length + 1;
  if ((a.length + 1) * width > PAIRS_MAX) return marked('-', a).concat(marked('+', b));
  const common = new Uint16Array((a.length + 1) * width);
  for (let i = a.length - 1; i >= 0; --i) {
    for (let j = b.length - 1; j >= 0; --j) {
      const at = i * width + j;
      common[at] = a[i] === b[j] ? common[at + width + 1] + 1 :
        Math.max(common[at + width], common[at + 1]);
    }
  }
  /** @type {DiffLine[]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < a.length && j < b.length) {
    if (a[i] === b[j]) {
      lines.push({mark: ' ', line: a[i++]});
      ++j;
    } else if (common[(i + 1) * width + j] >= common[i * width + j + 1]) {
      lines.push({mark: '-', line: a[i++]});
    } else {
      lines.push({mark: '+', line: b[j++]});
    }
  }
  return lines.concat(marked('-', a.slice(i)), marked('+', b.slice(j)));
}

/** @param {string} before @param {string} after @returns {DiffLine[]} all lines of both */
export function diff(before, after) {
  const [a, b] = [before, after].map((text) => text === '' ? [] : text.split('\n'));
  const shorter = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shorter && a[head] === b[head]) ++head;
  while (head + tail < shorter && a[a.length - 1 - tail] === b[b.length - 1 - tail]) ++tail;
  return marked(' ', a.slice(0, head)).concat(
    diffMiddle(a.slice(head, a.length - tail), b.slice(head, b.length - tail)),
    marked(' ', a.slice(a.length - tail)));
}
