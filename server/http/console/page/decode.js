// What a value is, and the forms in which it can be shown.

import {escaped, fromText, hexDump, toReadableText} from './bytes.js';
import {schemaOfKind} from './kubernetes.js';
import {fieldsOf, first, linesOf, timeOf, valuesOf} from './protobuf.js';

/**
 * @typedef {object} Decoded
 * @property {string} kind
 * @property {[string, string][]} facts Kubernetes' metadata, which is no secret
 * @property {boolean} isSecret
 * @property {boolean} isKubernetes
 * @property {boolean} isJson
 * @property {string | null} text null: the value is binary
 * @property {[string, () => string][]} forms by name, the best first
 */

const KUBERNETES = 'k8s\0';
const ENCRYPTED = 'k8s:enc:';
const BINARY_KINDS = [['\x1f\x8b', 'gzip'], ['\xd9\xd9\xf7', 'CBOR'],
  [KUBERNETES, 'Kubernetes protobuf that cannot be decoded']];
const SECRET_NAME = /secret|passw(or)?d|credential|private.?key|token/i;
const INDENT_MAX = 40;

/**
 * Indents JSON without parsing its numbers, so that long ones stay exact.
 * @param {string} json valid
 */
export function indented(json) {
  let depth = 0;
  const line = () => `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`;
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    switch (token) {
    case '{': case '[': ++depth; return token + line();
    case '}': case ']': --depth; return line() + token;
    case ',': return token + line();
    case ':': return ': ';
    default: return token.trim();
    }
  });
}

/** @param {string | null} text @returns {any} null unless it is an object or a list */
function parsedJson(text) {
  try {
    return text !== null && /^\s*[{[]/.test(text) ? JSON.parse(text) : null;
  } catch (error) {
    return null;
  }
}

/** @param {string} metadata @returns {[string, string][]} */
function factsOfProtobuf(metadata) {
  const labels = valuesOf(metadata, 11).map((pair) => `${first(pair, 1)}=${first(pair, 2)}`);
  const owners = valuesOf(metadata, 13).map((owner) => `${first(owner, 1)} ${first(owner, 3)}`);
  return [['Name', first(metadata, 1)], ['Namespace', first(metadata, 3)],
    ['UID', first(metadata, 5)], ['Created', timeOf(first(metadata, 8))],
    ['Deletion timestamp', timeOf(first(metadata, 9))],
    ['Labels', labels.join(', ')], ['Owners', owners.join(', ')],
    ['Finalizers', valuesOf(metadata, 14).join(', ')]];
}

/** @param {Record<string, any>} metadata @returns {[string, string][]} */
function factsOfJson(metadata) {
  const text = (/** @type {unknown} */ value) => typeof value === 'string' ? fromText(value) : '';
  const labels = Object.entries(metadata.labels || {}).map(([a, b]) => `${text(a)}=${text(b)}`);
  const owners = [metadata.ownerReferences].flat().filter(Boolean).map(
    (owner) => `${text(owner.kind)} ${text(owner.name)}`);
  return [['Name', text(metadata.name)], ['Namespace', text(metadata.namespace)],
    ['UID', text(metadata.uid)], ['Created', text(metadata.creationTimestamp)],
    ['Deletion timestamp', text(metadata.deletionTimestamp)],
    ['Labels', labels.join(', ')], ['Owners', owners.join(', ')],
    ['Finalizers', [metadata.finalizers].flat().map(text).join(', ')]];
}

/** @param {string} key @param {string} value @returns {Decoded} */
export function decode(key, value) {
  /** @type {Decoded} */
  const decoded = {kind: 'binary', facts: [], isSecret: SECRET_NAME.test(key),
    isKubernetes: false, isJson: false, text: null, forms: [['Hex', () => hexDump(value)]]};
  /** @param {string} version @param {string} kind @param {[string, string][]} facts */
  const setObject = (version, kind, facts) => {
    decoded.kind = escaped(`${kind} (${version})`);
    decoded.facts = facts.map(([term, bytes]) => [term, escaped(bytes)]);
    decoded.isSecret = decoded.isSecret || kind === 'Secret';
    decoded.isKubernetes = true;
  };
  if (value.startsWith(ENCRYPTED)) {
    const [provider, , keyName = ''] = value.slice(ENCRYPTED.length, 120).split(':').map(escaped);
    return {...decoded, kind: `encrypted by Kubernetes (${provider})`, isSecret: false,
      isKubernetes: true, facts: [['Encrypted with', keyName]]};
  }
  const envelope = value.startsWith(KUBERNETES) ? value.slice(KUBERNETES.length) : '';
  const fields = fieldsOf(first(envelope, 2));
  if (fields && fields.length > 0) {
    const [version, kind] = [1, 2].map((number) => first(first(envelope, 1), number));
    setObject(version, kind, factsOfProtobuf(first(first(envelope, 2), 1)));
    const form = (/** @type {boolean} */ isBrief) =>
      () => linesOf(fields, schemaOfKind(version, kind), isBrief).join('\n');
    decoded.forms.unshift(['Fields', form(true)], ['All fields', form(false)]);
    return decoded;
  }
  // A protobuf message can consist of printable bytes. The tag of its first field is a line feed.
  const text = value.startsWith('\n') && fieldsOf(value) ? null : toReadableText(value);
  if (text === null) {
    decoded.kind = (BINARY_KINDS.find(([start]) => value.startsWith(start)) || ['', 'binary'])[1];
    decoded.forms.push(['Text', () => escaped(value)]);
    return decoded;
  }
  decoded.kind = 'text';
  decoded.text = text;
  decoded.forms.unshift(['Text', () => text]);
  const json = parsedJson(text);
  if (json === null) return decoded;
  decoded.kind = 'JSON';
  decoded.isJson = true;
  decoded.forms.unshift(['JSON', () => indented(text)]);
  if (typeof json.apiVersion === 'string' && typeof json.kind === 'string') {
    setObject(fromText(json.apiVersion), fromText(json.kind), factsOfJson(json.metadata || {}));
  }
  return decoded;
}
