// Conditions, the three answers, members, the last hour and backups. The member diagnoses; the page
// only shows it.

import {read} from '../api.js';
import {escaped, fromBase64} from '../bytes.js';
import {badge, bar, card, facts, fill, h, note, table} from '../dom.js';
import {big, count, counted, duration, hexId, moment, rounded, size} from '../format.js';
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

/**
 * @param {Message[]} items
 * @param {(item: Message) => string} keyOf
 * @returns {Message[][]} the groups, in the order of their first items
 */
function grouped(items, keyOf) {
  return [...new Set(items.map(keyOf))].map((key) => items.filter((item) => keyOf(item) === key));
}

/** @param {string} text in which commands stand between backticks */
function withCode(text) {
  return String(text).split('`').map((part, i) => i % 2 ? h('code', {}, part) : part);
}

/** @param {Message} overview @param {Message[]} conditions */
function membersWith(overview, conditions) {
  /** @type {Message[]} */
  const members = overview.members;
  return conditions.map(({member_id: id}) =>
    id ? nameOf(members.find((each) => each.id === id) || {id}) : 'Cluster').join(', ');
}

/** @param {Message} overview @param {Message[]} shared one fault, on one or more members */
function faultItem(overview, shared) {
  const {name, severity, cause, remedy} = shared[0];
  const since = Math.min(...shared.map((each) => Number(each.since || Infinity)));
  const age = Math.max(Number(overview.time) - since, 1);
  const details = grouped(shared, (each) => each.detail);
  return h('li', {}, badge(String(severity || 'unknown').toLowerCase(), COLORS[severity]),
    h('div', {},
      h('p', {}, h('strong', {}, `${membersWith(overview, shared)}: ${cause}`)),
      ...details.map((alike) => alike[0].detail && h('p', {},
        details.length > 1 && `${membersWith(overview, alike)}: `, ...withCode(alike[0].detail))),
      h('p', {}, h('span', {class: 'note'}, 'Remedy: '), ...withCode(remedy)),
      h('small', {}, name, since < Infinity && `, since ${moment(since)} (${duration(age)})`)));
}

// "May fail" reads as a forecast, but scripts know those words.
/** @param {string} summary */
function summaryText(summary) {
  return summary.replace(/(\d+ members?) may fail/, 'the cluster can lose $1')
    .replace('No member may fail', 'The cluster cannot lose a member')
    .replace('no member may fail', 'it cannot lose a member')
    .replace('a member may fail', 'it can lose a member');
}

// The summary does not begin with the quorum, because scripts know its first words.
// A member that has a leader may only fail to dial the others, while the cluster takes writes.
/** @param {Message} overview */
function headline({summary, leader, conditions = []}) {
  const lacksQuorum = !leader &&
    conditions.some((/** @type {Message} */ {name}) => name === 'no_quorum');
  return (lacksQuorum ? 'There is no quorum. ' : '') + summaryText(summary);
}

/** @param {string} question @param {Message} answer @param {string[]} extent of a yes */
function answerCard(question, answer, ...extent) {
  const words = answer.verdict === 'YES' ?
    [badge('yes', 'good'), ...extent.map((part) => h('span', {}, part))] :
    [answer.verdict === 'NO' ? badge('no', 'warn') : badge('not checked')];
  return card(question, h('div', {class: 'line'}, ...words), h('small', {}, answer.evidence));
}

/** @param {Message} overview */
function answerCards({answers, failures_tolerated: spare}) {
  return h('div', {class: 'columns answers'},
    answerCard('Can lose a member', answers.failure, `${counted(spare, 'member')} at a time`),
    answerCard('A member that loses its disk comes back', answers.rejoin),
    answerCard('Restore if all disks are lost', answers.restore,
      `from ${moment(answers.restore_from)}`, `to ${moment(answers.restore_to)}`));
}

/** @param {Message[]} members @returns each note once, with the members that have it */
function memberNotes(members) {
  const all = members.flatMap((member) => ((member.vitals || {}).notes || []).map(
    (/** @type {string} */ text) => ({name: nameOf(member), text})));
  return grouped(all, ({text}) => text).map((alike) =>
    note(`Note on ${alike.map(({name}) => name).sort().join(', ')}: `, ...withCode(alike[0].text)));
}

/** @param {string} why */
function unknown(why) {
  return h('section', {class: 'verdict unknown'}, h('h1', {}, 'Health is unknown.'), note(why));
}

/** @param {Message} overview */
function verdict(overview) {
  /** @type {Message[]} */
  const conditions = overview.conditions || [];
  const worst = Object.keys(COLORS).find(
    (severity) => conditions.some((condition) => condition.severity === severity));
  const color = worst ? COLORS[worst] : conditions.length > 0 ? 'unknown' : 'good';
  const faults = grouped(conditions, ({name, remedy}) => `${name} ${remedy}`);
  return h('div', {class: 'stack'},
    h('section', {class: `verdict ${color}`}, h('h1', {}, headline(overview)),
      faults.length > 0 && h('ul', {}, ...faults.map((shared) => faultItem(overview, shared)))),
    answerCards(overview), ...memberNotes(overview.members));
}

/** @param {Element} shown @returns {string} its text, without the times */
function wordsOf(shown) {
  return Array.from(shown.querySelectorAll('h1, p, .badge'), (each) => each.textContent).join();
}

/** @param {Message} overview @param {Message} vitals @returns {bigint} entries not yet applied */
function lagOf(overview, vitals) {
  let newest = 0n;
  for (const {vitals: other} of overview.members) {
    if (other && big(other.commit_index) > newest) newest = big(other.commit_index);
  }
  return newest - big(vitals.applied_index);
}

/** @param {Message} vitals of a standby */
function standbyLag({standby_lag_seconds: seconds = 0}) {
  return h('small', {}, seconds < 0 ? 'has not caught up' : `at most ${duration(seconds)}`);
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
      badge(vitals && vitals.is_standby ? 'standby' : member.is_learner ? 'learner' : 'follower'),
  ...alarms];
  if (!vitals) return [name, role, '', member.is_reachable && 'etcd, or older', '', '', '', ''];
  return [name, role, count(vitals.leader_priority), vitals.version,
    [count(lagOf(overview, vitals)), vitals.is_standby && standbyLag(vitals)],
    vitals.disk_is_stalled ? badge('stalled', 'bad') :
      vitals.sync_seconds ? duration(vitals.sync_seconds) : 'idle',
    use(vitals.size_bytes, vitals.quota_bytes),
    use(vitals.memory_bytes, vitals.memory_limit_bytes)];
}

/** @param {Message[]} members */
function lastHour(members) {
  const rows = members.filter(({vitals}) => vitals && vitals.last_hour).map((member) => {
    const hour = member.vitals.last_hour;
    const trouble = (/** @type {number} */ times) => times ? badge(count(times), 'warn') : '0';
    return [nameOf(member), duration(Number(hour.uptime_seconds || 0)), count(hour.restarts),
      trouble(hour.crashes), count(hour.elections), trouble(hour.disk_stalls),
      hour.slowest_sync_seconds ? `≤ ${duration(hour.slowest_sync_seconds)}` : 'none'];
  });
  return table(
    ['Member', '#Uptime', '#Restarts', '#Crashes', '#Elections', '#Disk stalls', '#Slowest sync'],
    rows, 'No member reports it.');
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
    const headings =
      ['Member', 'Role', '#Priority', 'Version', '#Lag', '#Disk sync', 'Size', 'Memory'];
    const rows = overview.members.map((/** @type {Message} */ each) => memberRow(overview, each));
    return [card('Members', table(headings, rows, '')),
      card('The last hour', lastHour(overview.members)), plotCards,
      card('Backups', backups(overview.members))];
  }, REFRESH_MS)];
}
