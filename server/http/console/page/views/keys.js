// One level of the tree of keys, what fills it, and the search by name. The member cuts the pages.

import {read} from '../api.js';
import {escaped, fromBase64, toBase64, unescaped} from '../bytes.js';
import {address, badge, bar, button, buttonLink, card, choice, facts, failure, fill, h, keyLink,
  lineForm, note, prefixLink, table} from '../dom.js';
import {big, count, counted, percent, size} from '../format.js';
import {breadcrumbs} from '../path.js';
import {loaded} from '../tasks.js';
import {treemap} from '../treemap.js';

/** @typedef {import('../api.js').Message} Message */

const ENTRIES_PER_PAGE = 50;
const MATCHES_AT_ONCE = 100;
const OPENED_LEVELS_MAX = 4;

/** @param {Message} entry */
function historyOf(entry) {
  return Number(entry.history_bytes || 0);
}

/** @param {Message} entry */
function bytesOf(entry) {
  return Number(entry.bytes || 0) + historyOf(entry);
}

/** @param {string} inner what labels leave out @param {Message[]} entries @param {Message} total */
function mapOf(inner, entries, total) {
  /** @type {import('../treemap.js').Tile[]} */
  const tiles = entries.map((entry) => {
    const name = fromBase64(entry.name);
    const href = entry.is_key ? address('key', {key: escaped(name)}) :
      address('keys', {prefix: escaped(name)});
    const label = name.startsWith(inner) ? name.slice(inner.length) : name;
    return {label: escaped(label.slice(0, 100)), href,
      detail: size(bytesOf(entry)), size: bytesOf(entry), history: historyOf(entry)};
  });
  const rest = tiles.reduce((left, tile) => left - tile.size, bytesOf(total));
  const history = tiles.reduce((left, tile) => left - tile.history, historyOf(total));
  tiles.push({label: 'other pages', detail: size(Math.max(rest, 0)), size: rest, history});
  return [treemap(tiles.filter((tile) => tile.size > 0)), h('div', {class: 'line note'},
    h('span', {class: 'swatch'}, 'live data'), h('span', {class: 'swatch history'}, 'history'))];
}

/** @param {string} prefix @param {Message} entry @param {number} [totalBytes] */
function rowOf(prefix, entry, totalBytes) {
  const name = fromBase64(entry.name);
  const link = (entry.is_key ? keyLink : prefixLink)(name, name.slice(prefix.length) || name);
  const remark = !entry.keys ? 'deleted' : name === '/registry/minions/' && 'Nodes';
  const row = [remark ? [link, ' ', badge(remark)] : link,
    entry.is_key ? '' : count(entry.keys), size(entry.bytes), size(entry.history_bytes)];
  if (!totalBytes) return row;
  const share = bytesOf(entry) / totalBytes;
  return [...row, [percent(share), bar(share, false)]];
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

/**
 * The first page by size. A prefix that is the only one of its level says nothing, so the prefixes
 * in it take its place: the root shows /registry/pods/, not /.
 * @param {string} prefix
 * @param {Message} page
 * @returns {Promise<{inner: string, page: Message, entries: Message[]}>} the innermost level
 */
async function opened(prefix, page) {
  let inner = prefix;
  /** @type {Message[]} */
  let entries = [...page.entries || []];
  for (let depth = 0; depth < OPENED_LEVELS_MAX && !page.more; ++depth) {
    const [only, another] = entries.filter((entry) => !entry.is_key);
    if (!only || another) break;
    const below = await list(fromBase64(only.name), {largest_first: true});
    if (!below.entries || below.entries[0].is_key) break;
    [inner, page] = [fromBase64(only.name), below];
    entries = entries.filter((entry) => entry !== only).concat(below.entries);
  }
  return {inner, page, entries: entries.sort((a, b) => bytesOf(b) - bytesOf(a))};
}

/** @param {Message} page @param {Message} total of the view */
function leftOut(page, total) {
  /** @param {(entry: Message) => number} amount */
  const rest = (amount) => Math.max(0, /** @type {Message[]} */ (page.entries || [])
    .reduce((left, entry) => left - amount(entry), amount(page.total)));
  return note(`Not on this page: ${counted(rest((entry) => Number(entry.keys || 0)), 'key')}, ` +
    `${size(rest(bytesOf))} (${percent(rest(bytesOf) / (bytesOf(total) || 1))}).`);
}

/** @param {string} prefix @param {URLSearchParams} query */
async function level(prefix, query) {
  const after = query.get('after');
  const order = query.get('order') === 'name' ? 'name' : 'size';
  const outer = await list(prefix, {largest_first: order === 'size',
    after: after ? {name: toBase64(unescaped(after)), is_key: query.has('key'),
      bytes: query.get('bytes') || 0} : undefined});
  const total = outer.total || {};
  const {inner, page, entries} = order === 'size' && !after ? await opened(prefix, outer) :
    {inner: prefix, page: outer, entries: outer.entries || []};
  const last = page.more && page.entries[page.entries.length - 1];
  const here = {prefix: escaped(prefix), order};
  const next = last && address('keys', {prefix: escaped(inner), order,
    after: escaped(fromBase64(last.name)), key: last.is_key ? '1' : '',
    bytes: String(big(last.bytes) + big(last.history_bytes))});
  const hasMap = !after && entries.length > 0 && (order === 'size' || !page.more);
  const rows = entries.map((/** @type {Message} */ each) => rowOf(prefix, each, bytesOf(total)));
  return [
    card('', h('div', {class: 'title'},
      facts([['Keys', count(total.keys)], ['Live data', size(total.bytes)],
        ['History', size(total.history_bytes)]]),
      buttonLink('Watch changes', address('live', {prefix: here.prefix}))),
    ...caveats(outer), ...hasMap ? mapOf(inner, entries, total) : []),
    card('', h('div', {class: 'title'},
      choice('Order', [['size', 'Largest first'], ['name', 'By name']], order,
        (value) => address('keys', {...here, order: value})),
      (after || next) && leftOut(page, total)),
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
