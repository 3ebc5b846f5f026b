// Is all well? Members, alarms, the last hour and backups.

import {read} from '../api.js';
import {badge, bar, card, facts, h, note, table} from '../dom.js';
import {count, duration, hexId, moment, rounded, size} from '../format.js';
import {backupOf, judge, lagOf, nameOf} from '../health.js';
import {Plot} from '../plot.js';
import {loaded} from '../tasks.js';

/** @typedef {import('../api.js').Message} Message */

const REFRESH_MS = 3000;
// The plots get a new point no more often.
const SAMPLES_REFRESH_MS = 10000;

/** @param {Message} overview */
function verdict(overview) {
  const {level, sentence, warnings} = judge(overview);
  return h('section', {class: `verdict ${level}`}, h('h1', {}, sentence),
    warnings.length > 0 && h('ul', {}, ...warnings.map(
      ({what, remedy}) => h('li', {}, h('strong', {}, what), ' ', remedy))));
}

/** @param {string | undefined} used @param {string | undefined} limit */
function use(used, limit) {
  if (!limit) return size(used);
  return [`${size(used)} of ${size(limit)}`, bar(Number(used || 0) / Number(limit), true)];
}

/** @param {Message} overview @param {Message} member */
function memberRow(overview, member) {
  const {vitals} = member;
  const name = [h('strong', {}, nameOf(member)), h('small', {}, hexId(member.id))];
  const role = !member.is_reachable ? badge('away', 'bad') :
    member.id === overview.leader ? badge('leader', 'good') :
      badge(member.is_learner ? 'learner' : 'follower');
  if (!vitals) return [name, role, member.is_reachable && 'etcd, or older', '', '', '', ''];
  return [name, role, vitals.version, count(lagOf(overview, vitals)),
    vitals.sync_seconds ? duration(vitals.sync_seconds) : 'idle',
    use(vitals.size_bytes, vitals.quota_bytes),
    use(vitals.memory_bytes, vitals.memory_limit_bytes)];
}

/** @param {Message | undefined} backup */
function backups(backup) {
  if (!backup) return note('Continuous backup is off. Start all members with --backup-url.');
  return facts([
    ['Restorable from', backup.oldest_time ? moment(backup.oldest_time) : 'nothing yet'],
    ['Restorable to', backup.newest_time && moment(backup.newest_time)],
    ['Lag', backup.lag_seconds ? duration(backup.lag_seconds) : 'none'],
    ['Last good proof', backup.proof_time ? moment(backup.proof_time) : 'none yet'],
  ]);
}

/** @param {Message[]} members @param {(sample: Message) => number | null} pick */
function series(members, pick) {
  return members.map((member) => ({
    label: nameOf(member),
    data: ((member.vitals || {}).samples || []).map(
      (/** @type {Message} */ sample) => ({x: Number(sample.time), y: pick(sample)})),
  }));
}

/** @param {URLSearchParams} _ @param {AbortSignal} signal */
export function showOverview(_, signal) {
  /** @type {[Plot, (sample: Message) => number | null][]} */
  const plots = [
    [new Plot('Requests a second', rounded, signal), (sample) => sample.requests_per_second || 0],
    [new Plot('Latency of writes, 99th percentile', duration, signal),
      (sample) => sample.write_seconds || null],
    [new Plot('Size', size, signal), (sample) => Number(sample.size_bytes || 0)],
  ];
  const plotCards = h('div', {class: 'columns'},
    ...plots.map(([plot]) => card(plot.title, plot.element)));
  let plottedAt = -Infinity;
  return [loaded(signal, async () => {
    const samples = performance.now() - plottedAt >= SAMPLES_REFRESH_MS;
    const overview = await read('/etcdd/v1/overview', {samples});
    /** @type {Message[]} */ (overview.members).sort(
      (a, b) => nameOf(a).localeCompare(nameOf(b), 'en', {numeric: true}));
    if (samples) {
      plottedAt = performance.now();
      for (const [plot, pick] of plots) {
        plot.draw(series(overview.members, pick), Number(overview.time));
      }
    }
    const headings = ['Member', 'Role', 'Version', '#Lag', '#Disk sync', 'Size', 'Memory'];
    const rows = overview.members.map((/** @type {Message} */ each) => memberRow(overview, each));
    return [verdict(overview), card('Members', table(headings, rows, '')), plotCards,
      card('Backups', backups(backupOf(overview)))];
  }, REFRESH_MS)];
}
