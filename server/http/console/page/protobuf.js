// Protobuf messages as text: fields by name where a schema has them, else by number.

import {escaped, toReadableText} from './bytes.js';
import {moment} from './format.js';

/** @typedef {{number: number, value: bigint | string}} Field a string holds bytes */
/** @typedef {{name: string, shape: string, type: string, schema: Schema}} Definition */
/** @typedef {Map<number, Definition>} Schema by number; kubernetes.js explains the parts */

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

/** @param {string} message @param {number} number */
export function first(message, number) {
  return valuesOf(message, number)[0] || '';
}

/** @param {string} message @param {number} number */
function integer(message, number) {
  const found = (fieldsOf(message) || []).find((field) => field.number === number);
  return found && typeof found.value === 'bigint' ? BigInt.asIntN(64, found.value) : 0n;
}

/** @param {string} message a Time of Kubernetes */
export function timeOf(message) {
  return message && moment(integer(message, 1));
}

/** @type {Record<string, (message: string) => string>} messages that stand for one value */
const FORMATS = {
  time: timeOf,
  boxed: (message) => first(message, 1),
  intOrString: (message) => integer(message, 1) ? first(message, 3) : String(integer(message, 2)),
};

/** @type {Definition} */
const UNKNOWN = {name: '', shape: '', type: '', schema: new Map()};

/**
 * What follows the name of a field: the rest of its line, then the lines below it.
 * @param {Field['value']} value
 * @param {Definition} definition
 * @param {boolean} isBrief
 * @param {number} depth
 * @returns {string[]}
 */
function linesOfValue(value, {name, type, schema}, isBrief, depth) {
  if (typeof value === 'bigint') {
    return [String(type === 'bool' ? value !== 0n : BigInt.asIntN(64, value))];
  }
  // Without a definition, bytes are taken for text if they read as text.
  const isMessage = name ? type : value.startsWith('\n') || toReadableText(value) === null;
  const fields = isMessage && depth < DEPTH_MAX ? fieldsOf(value) : null;
  if (fields && !FORMATS[type]) {
    const lines = linesOf(fields, schema, isBrief, depth + 1);
    return lines.length > 0 ? [''].concat(lines) : ['{}'];
  }
  const text = fields ? FORMATS[type](value) : value;
  const block = text.includes('\n') && toReadableText(text);
  if (block) return ['|'].concat(block.replace(/\n$/, '').split('\n'));
  return [name && /^[^ ](.*[^ ])?$/.test(text) ? escaped(text) : `"${escaped(text)}"`];
}

/**
 * The fields in the style of YAML.
 * @param {Field[]} fields
 * @param {Schema} schema
 * @param {boolean} isBrief leaves out empty strings and managedFields, as kubectl does
 * @param {number} [depth]
 */
export function linesOf(fields, schema, isBrief, depth = 0) {
  /** @type {string[]} */
  const lines = [];
  /** @param {string} start @param {string[]} value @param {string} [indent] */
  const add = (start, [rest, ...below], indent = '  ') => {
    if (start) lines.push(`${start} ${rest}`.trimEnd());
    for (const line of below) lines.push(indent + line);
  };
  fields.forEach(({number, value}, i) => {
    const definition = schema.get(number) || UNKNOWN;
    const {name, shape} = definition;
    if (isBrief && name === 'managedFields') return;
    if (shape && (i === 0 || fields[i - 1].number !== number)) lines.push(`${name}:`);
    if (shape === '{}' && typeof value === 'string' && fieldsOf(value)) {
      return add(`  ${escaped(first(value, 1))}:`,
        linesOfValue(first(value, 2), definition, isBrief, depth), '    ');
    }
    const shown = linesOfValue(value, definition, isBrief, depth);
    if (shape) add('-', shown[0] ? shown : shown.slice(1));
    else if (name === '-' && ['', '{}'].includes(shown[0])) add('', shown, '');
    else if (!isBrief || shown[0] !== '""') add(`${name || number}:`, shown);
  });
  return lines;
}
