// Conditions, members, the last hour and backups. The member diagnoses; the page only shows it.

import {read} from '../api.js';
import {escaped, fromBase64} from '../bytes.js';
import {badge, bar, card, facts, fill, h, note, table} from '../dom.js';
import {big, count, duration, hexId, moment, rounded, size} from '../format.js';
import {Plot} from '../plot.js';
import {loaded} from '../tasks.js';

/** @typedef {import('../api.js').Message} Message */

const REFRESH_MS = 3000;
// The plots get a new point no more often.
const SAMPLES_REFRESH_MS = 10000;
// An answer stands for so long. The member takes some of it to wait for peers that do not answer.
const STALE_MS = 8000;
/** @type {Record<string, 'bad' | 'warn' | undefined>} the most severe first */
const COLORS = {CRITICAL: 'bad', WARNING: 'warn'};

/** @param {Message} member */
function nameOf(member) {
  return escaped(fromBase64(member.name)) || hexId(member.id);
}

/** @param {Message} overview @param {Message} condition */
function conditionItem(overview, {name, severity, member_id: id, since, cause, detail, remedy}) {
  const member = overview.members.find((/** @type {Message} */ each) => each.id === id) || {id};
  const age = Math.max(Number(overview.time) - Number(since), 1);
  return h('li', {}, badge(String(severity || 'unknown').toLowerCase(), COLORS[severity]),
    h('div', {},
      h('p', {}, h('strong', {}, `${id ? nameOf(member) : 'Cluster'}: ${cause}`)),
      detail && h('p', {}, detail),
      h('p', {}, h('span', {class: 'note'}, 'Remedy: '),
        ...String(remedy).split('`').map((part, i) => i % 2 ? h('code', {}, part) : part)),
      h('small', {}, name, since && `, since ${moment(since)} (${duration(age)})`)));
}

/** @param {string} why */
function unknown(why) {
  return h('section', {class: 'verdict unknown'}, h('h1', {}, 'Health is unknown.'), note(why));
}

/** @param {Message} overview */
function verdict(overview) {
  if (!overview.summary) {
    return unknown('This member runs an older etcdd, which reports no conditions.');
  }
  /** @type {Message[]} */
  const conditions = overview.conditions || [];
  const worst = Object.keys(COLORS).find(
    (severity) => conditions.some((condition) => condition.severity === severity));
  const color = worst ? COLORS[worst] : conditions.length > 0 ? 'unknown' : 'good';
  return h('section', {class: `verdict ${color}`}, h('h1', {}, overview.summary),
    conditions.length > 0 &&
      h('ul', {}, ...conditions.map((condition) => conditionItem(overview, condition))));
}

/** @param {Element} shown @returns {string} its text, without the times */
function wordsOf(shown) {
  return Array.from(shown.querySelectorAll('h1, p'), (each) => each.textContent).join();
}

/** @param {Message} overview @param {Message} vitals @returns {bigint} entries not yet applied */
function lagOf(overview, vitals) {
  let newest = 0n;
  for (const {vitals: other} of overview.members) {
    if (other && big(other.commit_index) > newest) newest = big(other.commit_index);
  }
  return newest - big(vitals.applied_index);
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
  const alarms = /** @type {Message[]} */ (overview.alarms || [])
    .filter((alarm) => alarm.memberID === member.id).map(({alarm}) => badge(alarm, 'bad'));
  const role = [!member.is_reachable ? badge('unreachable', 'bad') :
    member.id === overview.leader ? badge('leader', 'good') :
      badge(member.is_learner ? 'learner' : 'follower'), ...alarms];
  if (!vitals) return [name, role, member.is_reachable && 'etcd, or older', '', '', '', ''];
  return [name, role, vitals.version, count(lagOf(overview, vitals)),
    vitals.disk_is_stalled ? badge('stalled', 'bad') :
      vitals.sync_seconds ? duration(vitals.sync_seconds) : 'idle',
    use(vitals.size_bytes, vitals.quota_bytes),
    use(vitals.memory_bytes, vitals.memory_limit_bytes)];
}

/** @param {Message[]} members */
function backups(members) {
  const all = members.map(({vitals}) => vitals && vitals.backup).filter(Boolean);
  if (all.length === 0) {
    return note('Continuous backup is off. Start all members with --backup-url.');
  }
  const backup = all.find((each) => each.is_shipping);
  if (!backup) return note('Unknown: none of the members that answer is writing the backup.');
  return facts([
    ['Restorable from', backup.oldest_time ? moment(backup.oldest_time) : 'nothing yet'],
    ['Restorable to', backup.newest_time && moment(backup.newest_time)],
    ['Lag', backup.lag_seconds ? duration(backup.lag_seconds) : 'none'],
    ['Last passed restore test', backup.proof_time ? moment(backup.proof_time) : 'none yet'],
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
  // It is outside of `loaded`, which keeps old content on the page.
  const health = h('div');
  const expire = () => setTimeout(
    () => fill(health, unknown('The page has no recent answer from the member.')), STALE_MS);
  let expiry = expire();
  return [health, loaded(signal, async () => {
    const samples = performance.now() - plottedAt >= SAMPLES_REFRESH_MS;
    const overview = await read('/etcdd/v1/overview', {samples}).catch((error) => {
      fill(health, unknown('The last request failed.'));
      throw error;
    }).finally(() => clearTimeout(expiry));
    expiry = expire();
    // Drawing anew would end the selection of a user who copies a remedy.
    const next = verdict(overview);
    if (!String(getSelection()) || wordsOf(next) !== wordsOf(health)) fill(health, next);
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
    return [card('Members', table(headings, rows, '')), plotCards,
      card('Backups', backups(overview.members))];
  }, REFRESH_MS)];
}
