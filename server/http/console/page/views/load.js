// Who and what loads the cluster, and which watchers are behind.

import {read} from '../api.js';
import {escaped, fromBase64} from '../bytes.js';
import {address, badge, bar, card, choice, facts, h, keyLink, name, note, prefixLink, table}
  from '../dom.js';
import {count, duration, hexId, percent, rounded, size} from '../format.js';
import {loaded} from '../tasks.js';

/** @typedef {import('../api.js').Message} Message */
/** @typedef {{field: string, column: string, format: (amount: number) => string}} Order */

const REFRESH_MS = 5000;
/** @type {Map<string, Order>} */
const orders = new Map([
  ['REQUESTS', {field: 'requests', column: '#Requests', format: count}],
  ['BYTES', {field: 'bytes', column: '#Bytes', format: size}],
  ['TIME', {field: 'microseconds', column: '#Time', format: (n) => duration(Number(n) / 1e6)}],
]);

/** @param {Message} caller */
function callerCell(caller = {}) {
  const [user, place, agent] = [caller.user, caller.address, caller.user_agent].map(fromBase64);
  return [h('span', {class: 'name'}, name(user || place)),
    h('small', {}, escaped([user && place, agent].filter(Boolean).join(', ')))];
}

/** @param {Message} row */
function keyCell(row) {
  const key = fromBase64(row.key);
  return row.is_range || row.is_cut ? [prefixLink(key), ' ', badge(row.is_cut ? 'cut' : 'range')] :
    keyLink(key);
}

/** @param {Message} top */
function watchers(top) {
  const memberName = (/** @type {string} */ id) =>
    (top.members.find((/** @type {Message} */ member) => member.id === id) || {}).name || hexId(id);
  const rows = (top.watchers || []).map((/** @type {Message} */ watcher) => [
    callerCell(watcher.caller),
    (watcher.range_end ? prefixLink : keyLink)(fromBase64(watcher.key)),
    memberName(watcher.member_id), count(watcher.revisions_behind),
    watcher.is_blocked ? badge('does not read', 'warn') : badge('catches up'),
    `${watcher.seconds_ago || 0} s ago`]);
  const headings = ['Caller', 'Watches', 'Member', '#Revisions behind', 'Why', 'Seen'];
  return card('Slow watchers', table(headings, rows, 'No watcher has been behind.'));
}

/** @param {Message} top @param {Order} order */
function tables(top, {field, column, format}) {
  const amountOf = (/** @type {Message} */ amount) => Number((amount || {})[field] || 0);
  /**
   * @param {string} title
   * @param {string} heading
   * @param {Message | undefined} list
   * @param {(row: Message) => import('../dom.js').Child | import('../dom.js').Child[]} cell
   */
  const ranking = (title, heading, list, cell) => card(title, table([heading, column, '#Share'],
    ((list || {}).rows || []).map((/** @type {Message} */ row) => {
      const share = amountOf(row.amount) / (amountOf(top.total) || 1);
      const error = amountOf(row.error) > 0 && h('small', {}, `± ${format(amountOf(row.error))}`);
      return [cell(row), [format(amountOf(row.amount)), error],
        [percent(share), bar(share, false)]];
    }), 'No requests in this time.'));
  return [
    h('div', {class: 'columns wide'},
      ranking('Callers', 'Caller', top.callers, (row) => callerCell(row.caller)),
      ranking('Prefixes', 'Prefix', top.prefixes, (row) => prefixLink(fromBase64(row.key)))),
    ranking('Keys', 'Key', top.keys, keyCell)];
}

/** @param {URLSearchParams} query @param {AbortSignal} signal */
export function showLoad(query, signal) {
  const seconds = query.get('seconds') || '300';
  const by = query.get('by') || 'REQUESTS';
  return [
    h('div', {class: 'title'}, h('h1', {}, 'Load'), h('div', {class: 'line'},
      choice('Order', [['REQUESTS', 'Requests'], ['BYTES', 'Bytes'], ['TIME', 'Time']], by,
        (value) => address('load', {seconds, by: value})),
      choice('Time span', [['60', '1 min'], ['300', '5 min'], ['3600', '1 hour']], seconds,
        (value) => address('load', {seconds: value, by})))),
    loaded(signal, async () => {
      const order = orders.get(by);
      if (!order) return [note('The address names no order.')];
      const top = await read('/etcdd/v1/top', {seconds: Number(seconds), order: by});
      const [total, span] = [top.total || {}, top.seconds || 1];
      const missing = top.members.filter((/** @type {Message} */ member) => member.error).map(
        (/** @type {Message} */ member) => note(`Without ${member.name}: ${member.error}`));
      return [
        card('', facts([['Requests a second', rounded(Number(total.requests || 0) / span)],
          ['Traffic a second', size(Number(total.bytes || 0) / span)],
          ['Counted over', duration(span) + (top.is_sampled ? ', by samples' : '')]]), ...missing),
        ...tables(top, order), watchers(top)];
    }, REFRESH_MS)];
}
