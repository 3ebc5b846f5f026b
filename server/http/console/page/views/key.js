// One key: its revisions, its lease and its value.

import {read, settings} from '../api.js';
import {escaped, fromBase64, toBase64, unescaped} from '../bytes.js';
import {confirmDelete, editButton} from '../changes.js';
import {address, button, buttonLink, card, facts, fill, h, note} from '../dom.js';
import {count, hexId, size} from '../format.js';
import {breadcrumbs} from '../path.js';
import {loaded} from '../tasks.js';
import {valuePanel} from '../value.js';

/**
 * @param {string} key
 * @param {import('../api.js').Message} [options] of the RangeRequest
 * @returns {Promise<import('../api.js').Message | undefined>} its KeyValue
 */
export async function getKey(key, options = {}) {
  return ((await read('/v3/kv/range', {key: toBase64(key), ...options})).kvs || [])[0];
}

/** @param {URLSearchParams} query @param {AbortSignal} signal */
export function showKey(query, signal) {
  const key = unescaped(query.get('key') || '');
  const history = buttonLink('History', address('history', {key: escaped(key)}));
  return [h('div', {class: 'title'}, breadcrumbs(key), history), loaded(signal, async () => {
    const kv = await getKey(key);
    if (!kv) return [note('There is no such key. Its history may have earlier versions.')];
    const value = fromBase64(kv.value);
    const panel = h('div', {class: 'stack'});
    const view = () => fill(panel, valuePanel(key, value), settings.changes &&
      h('div', {class: 'line'}, editButton(key, kv, panel, view),
        button('Delete', () => confirmDelete(key, kv), 'danger')));
    view();
    const lease = kv.lease && h('a', {href: address('leases', {id: kv.lease})}, hexId(kv.lease));
    return [
      card('', facts([['Size', size(value.length)], ['Version', count(kv.version)],
        ['Changed at revision', kv.mod_revision], ['Created at revision', kv.create_revision],
        ['Lease', lease || 'none']])),
      card('Value', panel)];
  })];
}
