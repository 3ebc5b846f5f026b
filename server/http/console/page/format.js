// Numbers for people. The API sends 64-bit numbers as strings, and leaves out zeros.

/** @typedef {string | number | bigint | undefined} Amount */

/** @param {Amount} amount */
export function big(amount) {
  return BigInt(amount || 0);
}

/**
 * Exact.
 * @param {Amount} amount
 */
export function count(amount) {
  return big(amount).toLocaleString('en');
}

/**
 * "1 key", "2 keys".
 * @param {Amount} amount
 * @param {string} noun
 */
export function counted(amount, noun) {
  return `${count(amount)} ${noun}${big(amount) === 1n ? '' : 's'}`;
}

/**
 * Three digits are enough to compare by eye.
 * @param {number} value
 */
export function rounded(value) {
  return value >= 100 ? count(Math.round(value)) : String(Number(value.toPrecision(3)));
}

/** @param {number} share from 0 to 1 */
export function percent(share) {
  return share > 0 && share < 0.01 ? '< 1 %' : `${Math.round(100 * share)} %`;
}

/**
 * In the decimal units of etcdctl, etcddutl and the members' own texts.
 * @param {Amount} bytes
 */
export function size(bytes) {
  const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB', 'EB'];
  let value = Number(bytes || 0);
  let unit = 0;
  for (; value >= 1000; ++unit) value /= 1000;
  return `${rounded(value)} ${units[unit]}`;
}

/**
 * "2 GiB" or "500000".
 * @param {string} text
 * @returns {bigint | null} null: it is no size
 */
export function parseSize(text) {
  const found = /^(\d+)(?:\.(\d+))? *(?:([kmgt])(i?))?b?$/i.exec(text.trim());
  if (!found) return null;
  const [, whole, fraction = '', letter, binary] = found;
  const power = BigInt(letter ? 'kmgt'.indexOf(letter.toLowerCase()) + 1 : 0);
  const unit = (binary ? 1024n : 1000n) ** power;
  return BigInt(whole + fraction) * unit / 10n ** BigInt(fraction.length);
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds === 0) return '0';
  if (seconds < 0.001) return `${rounded(seconds * 1e6)} µs`;
  if (seconds < 1) return `${rounded(seconds * 1e3)} ms`;
  if (seconds < 120) return `${rounded(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} d`;
}

/**
 * In UTC, as `etcddutl backup restore --time` takes it.
 * @param {Amount} unixSeconds
 */
export function moment(unixSeconds) {
  const date = new Date(Number(unixSeconds || 0) * 1000);
  return isNaN(date.getTime()) ? String(unixSeconds) : date.toISOString().replace(/\.\d+Z/, 'Z');
}

/**
 * Of a member or a lease, as etcdctl prints it.
 * @param {Amount} id
 */
export function hexId(id) {
  return big(id).toString(16);
}
