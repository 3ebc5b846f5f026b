// One level of the tree of keys, what fills it, and the search by name. The member cuts the pages.

import {read} from '../api.js';
import {escaped, fromBase64, toBase64, unescaped} from '../bytes.js';
import {address, badge, bar, button, buttonLink, card, choice, facts, failure, fill, h, keyLink,
  lineForm, note, prefixLink, table} from '../dom.js';
import {big, count, counted, size} from '../format.js';
import {breadcrumbs} from '../path.js';
import {loaded} from '../tasks.js';
import {treemap} from '../treemap.js';

/** @typedef {import('../api.js').Message} Message */

const ENTRIES_PER_PAGE = 50;
const MATCHES_AT_ONCE = 100;
// To sort a level the member visits all of it. Above so many keys, names come first.
const SORTED_KEYS_MAX = 20000n;

/** @param {Message} entry */
function historyOf(entry) {
  return Number(entry.history_bytes || 0);
}

/** @param {Message} entry */
function bytesOf(entry) {
  return Number(entry.bytes || 0) + historyOf(entry);
}

/** @param {string} prefix @param {Message[]} entries @param {Message} total */
function mapOf(prefix, entries, total) {
  /** @type {import('../treemap.js').Tile[]} */
  const tiles = entries.map((entry) => {
    const name = fromBase64(entry.name);
    const href = entry.is_key ? address('key', {key: escaped(name)}) :
      address('keys', {prefix: escaped(name)});
    return {label: escaped(name.slice(prefix.length, prefix.length + 100)), href,
      detail: size(bytesOf(entry)), size: bytesOf(entry), history: historyOf(entry)};
  });
  const rest = tiles.reduce((left, tile) => left - tile.size, bytesOf(total));
  const history = tiles.reduce((left, tile) => left - tile.history, historyOf(total));
  tiles.push({label: 'the rest', detail: size(Math.max(rest, 0)), size: rest, history});
  return [treemap(tiles.filter((tile) => tile.size > 0)), h('div', {class: 'line note'},
    h('span', {class: 'swatch'}, 'live data'), h('span', {class: 'swatch history'}, 'history'))];
}

/** @param {string} prefix @param {Message} entry @param {number} [totalBytes] */
function rowOf(prefix, entry, totalBytes) {
  const name = fromBase64(entry.name);
  const link = (entry.is_key ? keyLink : prefixLink)(name, name.slice(prefix.length) || name);
  const row = [entry.keys ? link : [link, ' ', badge('deleted')],
    entry.is_key ? '' : count(entry.keys), size(entry.bytes), size(entry.history_bytes)];
  if (!totalBytes) return row;
  const share = bytesOf(entry) / totalBytes;
  return [...row, [`${Math.round(100 * share)} %`, bar(share, false)]];
}

/** @param {Message} answer */
function caveats(answer) {
  return [answer.partial && note('This shows only the keys that your user may read.'),
    answer.measuring && note('The member is still measuring its values, so sizes are too small.'),
    answer.compacting && note('A compaction is removing some of this history.')];
}

/** @param {string} prefix @param {Message} options */
function list(prefix, options) {
  return read('/etcdd/v1/usage/list', {prefix: toBase64(prefix), with_keys: true,
    limit: ENTRIES_PER_PAGE, serializable: true, ...options});
}

/** @param {string} prefix @param {URLSearchParams} query */
async function level(prefix, query) {
  const after = query.get('after');
  let order = query.get('order');
  let page = await list(prefix, {largest_first: order === 'size',
    after: after ? {name: toBase64(unescaped(after)), is_key: query.has('key'),
      bytes: query.get('bytes') || 0} : undefined});
  if (!order) {
    order = !page.more || big(page.total.keys) <= SORTED_KEYS_MAX ? 'size' : 'name';
    if (order === 'size') page = await list(prefix, {largest_first: true});
  }
  const [total, entries] = [page.total || {}, page.entries || []];
  const last = entries[entries.length - 1];
  const here = {prefix: escaped(prefix), order};
  const next = page.more && address('keys', {...here, after: escaped(fromBase64(last.name)),
    key: last.is_key ? '1' : '', bytes: String(big(last.bytes) + big(last.history_bytes))});
  const hasMap = !after && entries.length > 0 && (order === 'size' || !page.more);
  const rows = entries.map((/** @type {Message} */ each) => rowOf(prefix, each, bytesOf(total)));
  return [
    card('', h('div', {class: 'title'},
      facts([['Keys', count(total.keys)], ['Live data', size(total.bytes)],
        ['History', size(total.history_bytes)]]),
      buttonLink('Watch changes', address('live', {prefix: here.prefix}))),
    ...caveats(page), ...hasMap ? mapOf(prefix, entries, total) : []),
    card('', h('div', {}, choice('Order', [['size', 'Largest first'], ['name', 'By name']], order,
      (value) => address('keys', {...here, order: value}))),
    table(['Name', '#Keys', '#Live data', '#History', '#Share'], rows, 'There is no key here.'),
    h('div', {class: 'line'}, after && buttonLink('First', address('keys', here)),
      next && buttonLink('Next', next)))];
}

/**
 * Shows matches as the steps find them.
 * @param {string} prefix
 * @param {string} text
 * @param {AbortSignal} signal
 */
function search(prefix, text, signal) {
  const [results, state] = [h('div'), h('div', {class: 'line'})];
  /** @type {ReturnType<typeof rowOf>[]} */
  const rows = [];
  let from = '';
  const steps = async () => {
    const wanted = rows.length + MATCHES_AT_ONCE;
    fill(state, note('Searching…'));
    let step;
    do {
      step = await read('/etcdd/v1/usage/search', {prefix: toBase64(prefix), text: toBase64(text),
        from, limit: wanted - rows.length, serializable: true});
      from = step.next;
      if (!step.keys) continue;
      rows.push(...step.keys.map((/** @type {Message} */ entry) => rowOf(prefix, entry)));
      fill(results, table(['Name', '', '#Live data', '#History'], rows, ''));
    } while (from && rows.length < wanted && !signal.aborted);
    fill(state, from ? button('Search on', go) : note(`${counted(rows.length, 'key')} found.`),
      ...caveats(step));
  };
  const go = () => {
    steps().catch((error) => fill(state, failure(error), button('Try again', go)));
  };
  go();
  return card(`Keys whose name contains "${escaped(text)}"`, results, state);
}

/** @param {URLSearchParams} query @param {AbortSignal} signal */
export function showKeys(query, signal) {
  const prefix = unescaped(query.get('prefix') || '');
  const text = query.get('search') || '';
  return [
    h('div', {class: 'title'}, breadcrumbs(prefix), lineForm('Part of a name', text, 'Search',
      (value) => address('keys', {prefix: escaped(prefix), search: value}))),
    text ? search(prefix, unescaped(text), signal) : loaded(signal, () => level(prefix, query))];
}
