// The changes under a prefix, as they happen.

import {escaped, fromBase64, prefixRange, unescaped} from '../bytes.js';
import {address, badge, button, card, failure, fill, h, keyLink, lineForm, note, table}
  from '../dom.js';
import {big, counted, size} from '../format.js';
import {follow} from '../tasks.js';

/** @typedef {import('../api.js').Message} Message */

const ROWS_MAX = 100;
const DRAW_MS = 200;
// Nobody reads so many changes, and the member would encode them all for nothing.
const EVENTS_PER_SECOND_MAX = 2000;
const BYTES_PER_SECOND_MAX = 8 << 20;

/** @param {Message} event */
function rowOf({type, kv}) {
  const key = fromBase64(kv.key);
  const [from, to] = [String(big(kv.mod_revision) - 1n), kv.mod_revision];
  const kind = type === 'DELETE' ? badge('deleted', 'bad') :
    kv.version === '1' ? badge('created', 'good') : badge('changed');
  return [new Date().toTimeString().slice(0, 8),
    h('a', {href: address('history', {key: escaped(key), from, to})}, to), kind, keyLink(key),
    type !== 'DELETE' && size(fromBase64(kv.value).length)];
}

/** @param {string} prefix @param {AbortSignal} signal */
function changes(prefix, signal) {
  const [state, gap, list] = [h('div', {class: 'line'}), h('div'), h('div')];
  /** @type {ReturnType<typeof rowOf>[]} */
  let rows = [];
  let [seen, drawn] = [0, -1];
  let second = {begin: 0, events: 0, bytes: 0};
  let watch = new AbortController();
  const sign = h('span');
  /** @param {string} why */
  const stop = (why) => {
    watch.abort();
    fill(state, button('Go on', start), note(why));
  };
  /** @param {Message[]} events */
  const take = (events) => {
    fill(sign, badge('watching', 'good'));
    seen += events.length;
    rows = events.slice(-ROWS_MAX).map(rowOf).reverse().concat(rows).slice(0, ROWS_MAX);
    const now = performance.now();
    if (now - second.begin > 1000) second = {begin: now, events: 0, bytes: 0};
    second.events += events.length;
    for (const {kv} of events) second.bytes += (kv.value || '').length;
    if (second.events > EVENTS_PER_SECOND_MAX || second.bytes > BYTES_PER_SECOND_MAX) {
      stop('Paused: too many changes. Choose a longer prefix.');
    }
  };
  const start = () => {
    watch = new AbortController();
    fill(sign, badge('connecting'));
    fill(state, button('Pause', () => stop('Paused. Changes meanwhile are not shown.')), sign);
    follow(prefixRange(prefix), 0n, watch.signal, take,
      (revision) => fill(gap, note(`Changes before revision ${revision} may be missing.`)))
      .catch((error) => fill(state, failure(error)));
  };
  const draw = () => {
    if (drawn === seen) return;
    drawn = seen;
    fill(list, table(['Seen at', '#Revision', 'Change', 'Key', '#Size'], rows, 'No change yet.'),
      seen > rows.length && note(`The last ${rows.length} of ${counted(seen, 'change')}.`));
  };
  const timer = setInterval(draw, DRAW_MS);
  signal.addEventListener('abort', () => {
    watch.abort();
    clearInterval(timer);
  });
  start();
  draw();
  return card('', h('div', {class: 'stack'}, state, gap, list));
}

/** @param {URLSearchParams} query @param {AbortSignal} signal */
export function showLive(query, signal) {
  const prefix = query.get('prefix') || '';
  return [
    h('div', {class: 'title'}, h('h1', {}, 'Live changes'),
      lineForm('Prefix', prefix, 'Watch', (value) => address('live', {prefix: value}))),
    changes(unescaped(prefix), signal)];
}
