// Quotas with their use.

import {change, read, settings} from '../api.js';
import {escaped, fromBase64, toBase64, unescaped} from '../bytes.js';
import {confirm} from '../changes.js';
import {badge, bar, button, card, failure, fill, h, name, note, prefixLink, table} from '../dom.js';
import {big, count, parseSize, size} from '../format.js';
import {loaded} from '../tasks.js';

/** @typedef {import('../api.js').Message} Message */

const REFRESH_MS = 5000;
/**
 * Field, title and format of each limit.
 * @type {[string, string, typeof size][]}
 */
const LIMITS = [['bytes', 'Live data', size], ['keys', 'Keys', count],
  ['history_bytes', 'History', size]];

/** @param {string} prefix @param {Message} limits */
async function confirmSet(prefix, limits) {
  const [{total}, {quotas, feature_level: level = 0}] = await Promise.all([
    read('/etcdd/v1/usage/list', {prefix: toBase64(prefix)}), read('/etcdd/v1/quota/list')]);
  const present = (quotas || []).find(
    (/** @type {Message} */ quota) => fromBase64(quota.prefix) === prefix);
  const rows = LIMITS.map(([field, title, format]) => {
    const limit = (/** @type {Message} */ of) => big(of[field]) ? format(of[field]) : 'none';
    const isOver = big(limits[field]) > 0n && big(total[field]) > big(limits[field]);
    return [title, [format(total[field]), isOver && ' ', isOver && badge('above', 'bad')],
      limit(present ? present.limits : {}), limit(limits)];
  });
  confirm('Set quota', [
    h('p', {}, 'Writes that take ', prefix ? name(prefix) : 'the store', ' above a limit ',
      limits.warn_only ? 'will be logged.' : 'will be refused. Deletions always pass.'),
    table(['', '#Use', '#Present limit', '#New limit'], rows, ''),
    !quotas && level < 2 && h('p', {class: 'failure warn'}, 'The first quota raises the feature ' +
      'level, also if it only warns. That ends the rollback to etcd and to older releases.'),
    !limits.warn_only && !big(limits.history_bytes) &&
      note('Its history has no limit, and can still fill the store.'),
  ], () => change('/etcdd/v1/quota/set', {prefix: toBase64(prefix), limits}));
}

/** @param {string} prefix */
function confirmRemove(prefix) {
  confirm('Remove quota',
    [h('p', {}, name(prefix), ' will have no limit of its own. Its keys stay.')],
    () => change('/etcdd/v1/quota/remove', {prefix: toBase64(prefix)}));
}

function form() {
  const prefix = h('input', {name: 'prefix', placeholder: '/tenant/', spellcheck: 'false'});
  const inputs = LIMITS.map(
    ([field]) => h('input', {name: field, size: '10', placeholder: 'no limit'}));
  const warnOnly = h('input', {type: 'checkbox'});
  const problem = h('div');
  const review = async () => {
    /** @type {Message} */
    const limits = {warn_only: warnOnly.checked};
    LIMITS.forEach(([field, title], i) => {
      const limit = parseSize(inputs[i].value || '0');
      if (limit === null) throw new Error(`${title} must be a number, such as 5000 or 2GB.`);
      limits[field] = String(limit);
    });
    if (LIMITS.every(([field]) => limits[field] === '0')) throw new Error('Give a limit.');
    await confirmSet(unescaped(prefix.value), limits);
  };
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    review().then(() => fill(problem), (error) => fill(problem, failure(error)));
  };
  return card('Set a quota', h('form', {class: 'stack', onsubmit},
    h('div', {class: 'line'}, h('label', {}, 'Prefix', prefix),
      ...LIMITS.map(([, title], i) => h('label', {}, title, inputs[i]))),
    h('label', {class: 'check'}, warnOnly, 'Only warn'), problem,
    h('button', {class: 'primary'}, 'Review')));
}

/** @param {Message} quota */
function rowOf(quota) {
  const prefix = fromBase64(quota.prefix);
  const uses = LIMITS.map(([field, , format]) => {
    const limit = quota.limits[field];
    if (!limit) return field === 'history_bytes' ? '–' : format(quota[field]);
    return [`${format(quota[field])} of ${format(limit)}`,
      bar(Number(quota[field] || 0) / Number(limit), true)];
  });
  const remove = settings.changes && button('Remove', () => confirmRemove(prefix), 'danger');
  if (remove) remove.setAttribute('aria-label', `Remove the quota of ${escaped(prefix)}`);
  return [prefixLink(prefix), ...uses, badge(quota.limits.warn_only ? 'warns' : 'refuses'), remove];
}

/** @param {URLSearchParams} _ @param {AbortSignal} signal */
export function showQuotas(_, signal) {
  const setQuota = settings.changes && form();
  const headings = ['Prefix', ...LIMITS.map(([, title]) => title), 'When exceeded', ''];
  return [h('h1', {}, 'Quotas'), loaded(signal, async () => {
    const {quotas = [], feature_level: level = 0} = await read('/etcdd/v1/quota/list');
    return [card('', table(headings, quotas.map(rowOf), 'No prefix has a quota.'),
      quotas.length > 0 && level < 3 && note('At feature level 2, Kubernetes cannot finish a ' +
        'deletion at a limit. Upgrade all members, then run etcddutl quota set again.'))];
  }, REFRESH_MS), setQuota];
}
