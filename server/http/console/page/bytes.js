// Keys and values are bytes. The page holds them as strings with one character for each byte, and
// turns them into text only to show them.

/** @typedef {string} Bytes */

const strictUtf8 = new TextDecoder('utf-8', {fatal: true, ignoreBOM: true});
// One character of valid UTF-8 beyond ASCII.
const CHARACTER = [
  '[\\xc2-\\xdf][\\x80-\\xbf]',
  '(?:\\xe0[\\xa0-\\xbf]|[\\xe1-\\xec\\xee\\xef][\\x80-\\xbf]|\\xed[\\x80-\\x9f])[\\x80-\\xbf]',
  '(?:\\xf0[\\x90-\\xbf]|[\\xf1-\\xf3][\\x80-\\xbf]|\\xf4[\\x80-\\x8f])[\\x80-\\xbf]{2}',
].join('|');
const NOT_PLAIN = new RegExp(`${CHARACTER}|[^ -[\\]-~]`, 'g');
// Characters that show nothing, or change how their neighbours show.
const INVISIBLE = /[\p{C}\p{Z}]/u;

/** @param {string | undefined} base64 @returns {Bytes} */
export function fromBase64(base64) {
  return atob(base64 || '');
}

/** @param {Bytes} bytes */
export function toBase64(bytes) {
  return btoa(bytes);
}

/** @param {string} text @returns {Bytes} */
export function fromText(text) {
  return unescape(encodeURIComponent(text.replace(/\p{Cs}/gu, '\ufffd')));
}

/** @param {Bytes} bytes @returns {string | null} null unless it is UTF-8 */
export function toText(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let i = 0; i < bytes.length; ++i) array[i] = bytes.charCodeAt(i);
  try {
    return strictUtf8.decode(array);
  } catch (error) {
    return null;
  }
}

/** @param {Bytes} bytes @returns {string | null} null unless it is text that people read */
export function toReadableText(bytes) {
  return /[^\t\n\r -~\x80-\xff]/.test(bytes) ? null : toText(bytes);
}

/** @param {Bytes} byte */
function hex(byte) {
  return byte.charCodeAt(0).toString(16).padStart(2, '0');
}

/**
 * One line in which different bytes look different: \xNN stands for a byte, \\ for a backslash.
 * @param {Bytes} bytes
 */
export function escaped(bytes) {
  return bytes.replace(NOT_PLAIN, (found) => {
    if (found === '\\') return '\\\\';
    const text = found.length > 1 ? toText(found) : null;
    if (text !== null && !INVISIBLE.test(text)) return text;
    return Array.from(found, (byte) => `\\x${hex(byte)}`).join('');
  });
}

/**
 * The reverse of `escaped`.
 * @param {string} text
 * @returns {Bytes}
 */
export function unescaped(text) {
  return fromText(text).replace(/\\(?:x([0-9a-f]{2})|\\)/gi,
    (_, digits) => digits ? String.fromCharCode(parseInt(digits, 16)) : '\\');
}

/** @param {Bytes} bytes */
export function hexDump(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const line = bytes.slice(at, at + 16);
    const digits = Array.from(line, hex).join(' ').padEnd(47);
    lines.push(`${at.toString(16).padStart(6, '0')}  ${digits}  ${line.replace(/[^ -~]/g, '.')}`);
  }
  return lines.join('\n');
}

/**
 * The key and range_end of a request for all keys under a prefix.
 * @param {Bytes} prefix
 */
export function prefixRange(prefix) {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === '\xff') --length;
  const end = length === 0 ? '\0' :
    prefix.slice(0, length - 1) + String.fromCharCode(prefix.charCodeAt(length - 1) + 1);
  return {key: toBase64(prefix || '\0'), range_end: toBase64(end)};
}
