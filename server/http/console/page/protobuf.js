// Protobuf messages without their definitions: fields by number.

import {escaped, toReadableText} from './bytes.js';

/** @typedef {{number: number, value: bigint | string}} Field a string holds bytes */

const DEPTH_MAX = 20;
const FIELD_NUMBER_MAX = 100000n;

/** @param {string} bytes @returns {Field[] | null} null: it is no message */
export function fieldsOf(bytes) {
  let at = 0;
  const varint = () => {
    let value = 0n;
    for (let shift = 0n; shift < 70n && at < bytes.length; shift += 7n) {
      const byte = bytes.charCodeAt(at++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    return null;
  };
  /** @param {bigint | null} length */
  const take = (length) => {
    if (length === null || length > BigInt(bytes.length - at)) return null;
    at += Number(length);
    return bytes.slice(at - Number(length), at);
  };
  const fields = [];
  while (at < bytes.length) {
    const tag = varint();
    if (tag === null || tag < 8n || tag >> 3n > FIELD_NUMBER_MAX) return null;
    const type = Number(tag & 7n);
    const value = type === 0 ? varint() : type === 2 ? take(varint()) :
      type === 1 ? take(8n) : type === 5 ? take(4n) : null;
    if (value === null) return null;
    fields.push({number: Number(tag >> 3n), value});
  }
  return fields;
}

/**
 * The values of a field of bytes.
 * @param {string} message
 * @param {number} number
 */
export function valuesOf(message, number) {
  return /** @type {string[]} */ ((fieldsOf(message) || [])
    .filter((field) => field.number === number && typeof field.value === 'string')
    .map((field) => field.value));
}

/**
 * A line for each field. Bytes are taken for text if they read as text, else for a message.
 * @param {Field[]} fields
 * @param {number} [depth]
 * @param {string[]} [lines] it appends to these
 */
export function linesOf(fields, depth = 0, lines = []) {
  for (const {number, value} of fields) {
    const start = `${'  '.repeat(depth)}${number}:`;
    if (typeof value === 'bigint') {
      lines.push(`${start} ${BigInt.asIntN(64, value)}`);
      continue;
    }
    const isText = !value.startsWith('\n') && toReadableText(value) !== null;
    const inner = isText || depth === DEPTH_MAX ? null : fieldsOf(value);
    lines.push(inner ? start : `${start} "${escaped(value)}"`);
    if (inner) linesOf(inner, depth + 1, lines);
  }
  return lines;
}
