// Leases, and the keys of one.

import {read} from '../api.js';
import {fromBase64} from '../bytes.js';
import {address, buttonLink, card, facts, h, keyLink, lineForm, note, table} from '../dom.js';
import {big, counted, duration, hexId} from '../format.js';
import {loaded} from '../tasks.js';

/** @typedef {import('../api.js').Message} Message */

const LEASES_PER_PAGE = 20;
const KEYS_MAX = 500;

/** @param {Message} lease */
function timeLeft(lease) {
  return big(lease.TTL) < 0n ? 'ended' : duration(Number(lease.TTL || 0));
}

/** @param {string} ID */
async function leaseRow(ID) {
  const link = h('a', {class: 'name', href: address('leases', {id: ID})}, hexId(ID));
  const lease = await read('/v3/lease/timetolive', {ID});
  return [link, timeLeft(lease), duration(Number(lease.grantedTTL || 0))];
}

/** @param {number} page from 0 */
async function list(page) {
  /** @type {Message[]} */
  const all = (await read('/v3/lease/leases')).leases || [];
  const first = page * LEASES_PER_PAGE;
  const shown = all.slice(first, first + LEASES_PER_PAGE);
  const rows = await Promise.all(shown.map(({ID}) => leaseRow(ID)));
  /** @param {string} text @param {number} to */
  const link = (text, to) =>
    buttonLink(text, address('leases', {page: String(to)}));
  return [card(counted(all.length, 'lease'),
    table(['Lease', '#Time left', '#Granted'], rows, 'There is none.'),
    note('The Lease objects of Kubernetes are not here: they are keys under /registry/leases/.'),
    h('div', {class: 'line'}, page > 0 && link('Previous', page - 1),
      first + LEASES_PER_PAGE < all.length && link('Next', page + 1)))];
}

/** @param {string} ID */
async function one(ID) {
  const lease = await read('/v3/lease/timetolive', {ID, keys: true});
  if (big(lease.TTL) < 0n) return [note('This lease has ended, or never existed.')];
  /** @type {string[]} */
  const keys = (lease.keys || []).map(fromBase64).sort();
  return [
    card('', facts([['Lease', hexId(ID)], ['Time left', timeLeft(lease)],
      ['Granted', duration(Number(lease.grantedTTL))]])),
    card(counted(keys.length, 'key'),
      table(['Key'], keys.slice(0, KEYS_MAX).map((key) => [keyLink(key)]), 'It holds no key.'),
      keys.length > KEYS_MAX && note(`The first ${KEYS_MAX} are shown.`))];
}

/** @param {URLSearchParams} query @param {AbortSignal} signal */
export function showLeases(query, signal) {
  const id = query.get('id');
  const addressOf = (/** @type {string} */ hex) => address('leases',
    {id: /^[0-9a-f]{1,16}$/i.test(hex) ? String(BigInt.asIntN(64, BigInt(`0x${hex}`))) : hex});
  return [
    h('div', {class: 'title'}, h('h1', {}, 'Leases'), lineForm('Id in hex', '', 'Open', addressOf)),
    loaded(signal, () => id ? one(id) : list(Math.max(Number(query.get('page')) || 0, 0)))];
}
