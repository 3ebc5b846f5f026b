// What an overview of the cluster means: one sentence, and warnings that say what to do.

import {escaped, fromBase64} from './bytes.js';
import {big, count, counted, duration, hexId, size} from './format.js';

/** @typedef {import('./api.js').Message} Message */
/** @typedef {{level: 'warn' | 'bad', what: string, remedy: string}} Warning */

const LAG_MAX = 5000n;
const SYNC_SECONDS_MAX = 0.1;
const BACKUP_LAG_SECONDS_MAX = 60;
const FULL = 0.8;
const MEMORY_FULL = 0.95;

/** @param {Message} member */
export function nameOf(member) {
  return escaped(fromBase64(member.name)) || hexId(member.id);
}

/**
 * The entries that a member has still to apply.
 * @param {Message} overview
 * @param {Message} vitals
 */
export function lagOf(overview, vitals) {
  let newest = 0n;
  for (const {vitals: other} of overview.members) {
    if (other && big(other.commit_index) > newest) newest = big(other.commit_index);
  }
  return newest - big(vitals.applied_index);
}

/**
 * The member that ships backups knows most about them.
 * @param {Message} overview
 */
export function backupOf(overview) {
  /** @type {Message[]} */
  const all = overview.members.map((/** @type {Message} */ each) => (each.vitals || {}).backup)
    .filter(Boolean);
  return all.find((backup) => backup.is_shipping) || all[0];
}

/** @param {Message} overview @param {Message} member @returns {Generator<Warning>} */
function* warningsOfMember(overview, member) {
  const {vitals} = member;
  const name = nameOf(member);
  if (!member.is_reachable) {
    yield {level: 'warn', what: `${name} does not answer.`,
      remedy: 'Start it, or check its network. If its data is lost, replace it.'};
  }
  if (!vitals) return;
  if (lagOf(overview, vitals) > LAG_MAX) {
    yield {level: 'warn', what: `${name} is ${count(lagOf(overview, vitals))} entries behind.`,
      remedy: 'After a start it catches up by itself. If not, check its disk and its network.'};
  }
  if (vitals.disk_is_stalled || vitals.sync_seconds > SYNC_SECONDS_MAX) {
    yield {level: 'warn', what: `The disk of ${name} is slow.`,
      remedy: 'Give its WAL a disk that nothing else uses (--wal-dir), or a faster one.'};
  }
  if (vitals.quota_bytes && Number(vitals.size_bytes) > FULL * Number(vitals.quota_bytes)) {
    yield {level: 'warn',
      what: `${name} holds ${size(vitals.size_bytes)} of ${size(vitals.quota_bytes)}.`,
      remedy: 'See under Keys what fills it. Delete or compact, or raise --quota-backend-bytes.'};
  }
  if (Number(vitals.memory_bytes) > MEMORY_FULL * Number(vitals.memory_limit_bytes)) {
    yield {level: 'warn', what: `${name} is at its memory limit.`,
      remedy: 'Give it more memory, or see under Load who asks for much.'};
  }
}

/** @param {Message | undefined} backup @returns {Generator<Warning>} */
function* warningsOfBackup(backup) {
  if (!backup) return;
  if (backup.store_has_failed || backup.lag_seconds > BACKUP_LAG_SECONDS_MAX) {
    const what = backup.store_has_failed ? 'The store of the backup fails.' :
      `The backup is ${duration(backup.lag_seconds)} behind.`;
    yield {level: 'warn', what,
      remedy: 'Check the store behind --backup-url. The log of the leader names the error.'};
  }
  if (backup.proof_has_failed) {
    yield {level: 'bad', what: 'The last proof of the backup has failed.',
      remedy: 'Run etcddutl backup verify, and take a backup with etcdctl snapshot save.'};
  }
}

/** @param {Message} overview @param {Message} alarm @returns {Warning} */
function warningOfAlarm(overview, alarm) {
  const member = overview.members.find((/** @type {Message} */ each) => each.id === alarm.memberID);
  const name = nameOf(member || {id: alarm.memberID});
  if (alarm.alarm === 'NOSPACE') {
    return {level: 'bad', what: `Alarm NOSPACE from ${name}: the cluster refuses new data.`,
      remedy: 'Delete keys or compact, then run etcdctl alarm disarm.'};
  }
  return {level: 'bad', what: `Alarm ${alarm.alarm} for ${name}: its data differs.`,
    remedy: 'Stop that member, and replace it or run etcddutl check on its directory.'};
}

/**
 * @param {Message} overview
 * @returns {{level: 'good' | 'warn' | 'bad', sentence: string, warnings: Warning[]}}
 */
export function judge(overview) {
  /** @type {Message[]} */
  const voters = overview.members.filter((/** @type {Message} */ each) => !each.is_learner);
  const needed = Math.floor(voters.length / 2) + 1;
  const up = voters.filter((voter) => voter.is_reachable).length;
  /** @type {Warning[]} */
  const warnings = (overview.alarms || []).map(
    (/** @type {Message} */ alarm) => warningOfAlarm(overview, alarm));
  for (const member of overview.members) warnings.push(...warningsOfMember(overview, member));
  warnings.push(...warningsOfBackup(backupOf(overview)));
  if (up < needed) {
    return {level: 'bad', warnings, sentence: `The cluster is down, or this member is cut off: ` +
      `it reaches ${up} of ${voters.length} voters and needs ${needed}.`};
  }
  if (!overview.leader) {
    return {level: 'bad', warnings, sentence: 'There is no leader; writes wait for an election.'};
  }
  const spare = up === needed ? 'no member may fail' : `${counted(up - needed, 'member')} may fail`;
  if (warnings.length === 0) return {level: 'good', warnings, sentence: `All is well; ${spare}.`};
  const level = warnings.some((warning) => warning.level === 'bad') ? 'bad' : 'warn';
  return {level, warnings, sentence: `The cluster needs attention; ${spare}.`};
}
