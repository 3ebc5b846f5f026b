// The versions of a key, and the difference between any two.

import {Code, hasCode, read, settings} from '../api.js';
import {escaped, fromBase64, toBase64, unescaped} from '../bytes.js';
import {confirmPut} from '../changes.js';
import {address, badge, button, buttonLink, card, failure, fill, h, note, table}
  from '../dom.js';
import {big, count} from '../format.js';
import {breadcrumbs} from '../path.js';
import {follow, loaded} from '../tasks.js';
import {diffPanel} from '../value.js';
import {getKey} from './key.js';

const VERSIONS_AT_ONCE = 15;
const VERSIONS_MAX = 1000;

/** The list of versions, and the two that are compared. */
class Versions {
  /** @param {string} key @param {URLSearchParams} query @param {AbortSignal} signal */
  constructor(key, query, signal) {
    this.key = key;
    this.signal = signal;
    /** @type {Map<string, string | undefined>} revision to version; a deletion has none */
    this.versions = new Map();
    /** @type {Map<string, string>} where a version was found: its own revision may be compacted */
    this.foundAt = new Map();
    /** @type {Record<string, string>} revisions */
    this.chosen = {from: query.get('from') || '', to: query.get('to') || ''};
    /** @type {bigint | null} where the walk back goes on; 0: at the newest; null: it has ended */
    this.next = 0n;
    this.end = '';
    this.list = h('div', {class: 'stack'});
    this.comparison = h('div');
  }

  // Each version names the revision just after the one before it.
  async walkBack() {
    for (let i = 0; i < VERSIONS_AT_ONCE && this.next !== null; ++i) {
      try {
        const {header, kvs: [kv] = []} = await read('/v3/kv/range',
          {key: toBase64(this.key), revision: String(this.next), keys_only: true});
        if (kv) {
          this.versions.set(kv.mod_revision, kv.version);
          this.foundAt.set(kv.mod_revision, this.next ? String(this.next) : header.revision);
        }
        this.next = kv && kv.version !== '1' ? big(kv.mod_revision) - 1n : null;
      } catch (error) {
        if (!hasCode(error, Code.OUT_OF_RANGE)) throw error;
        this.next = null;
        this.end = 'Older versions are compacted.';
      }
    }
    this.drawList();
  }

  // Only a watch finds what the key held before it was deleted.
  searchHistory() {
    this.end = 'Versions show here as they are found.';
    this.drawList();
    follow({key: toBase64(this.key)}, 1n, this.signal, (events) => {
      for (const {kv} of events) this.versions.set(kv.mod_revision, kv.version);
      for (const old of this.revisions().slice(VERSIONS_MAX)) this.versions.delete(old);
      this.drawList();
    }, (revision) => {
      this.end = `The history before revision ${revision} is compacted.`;
      this.drawList();
    }).catch((error) => this.list.append(failure(error)));
  }

  /** The newest first. */
  revisions() {
    return Array.from(this.versions.keys()).sort((a, b) => big(a) < big(b) ? 1 : -1);
  }

  /** @param {string} side @param {string} revision */
  radio(side, revision) {
    const onchange = () => {
      this.chosen[side] = revision;
      history.replaceState(null, '', address('history', {key: escaped(this.key), ...this.chosen}));
      this.drawComparison();
    };
    return h('input', {type: 'radio', name: side, checked: this.chosen[side] === revision,
      'aria-label': `Compare ${side} revision ${revision}`, onchange});
  }

  /** @param {string} revision */
  async valueAt(revision) {
    if (!revision) return '';
    const kv = await getKey(this.key, {revision: this.foundAt.get(revision) || revision});
    return fromBase64(kv && kv.value);
  }

  /** @param {string} revision */
  putBackButton(revision) {
    return button('Put back', () => Promise.all([getKey(this.key), this.valueAt(revision)]).then(
      ([present, value]) => confirmPut('Put back', this.key, present, value),
      (error) => this.list.append(failure(error))));
  }

  drawList() {
    const revisions = this.revisions();
    if (!this.chosen.to && revisions.length > 0) this.chosen.to = revisions[0];
    const before = revisions.find((revision) => big(revision) < big(this.chosen.to));
    if (!this.chosen.from && before) this.chosen.from = before;
    const rows = revisions.map((revision, i) => {
      const version = this.versions.get(revision);
      return [this.radio('from', revision), this.radio('to', revision), revision,
        version ? count(version) : badge('deleted', 'bad'),
        settings.changes && version && i > 0 && this.putBackButton(revision)];
    });
    const older = () => this.walkBack().catch((error) => this.list.append(failure(error)));
    fill(this.list,
      table(['From', 'To', '#Revision', '#Version', ''], rows, 'The key does not exist.'),
      this.next !== null ? button('Older versions', older) : this.end ? note(this.end) :
        button('Search for deleted versions', () => this.searchHistory()));
    if (this.compared !== `${this.chosen.from} ${this.chosen.to}`) this.drawComparison();
  }

  drawComparison() {
    const {from, to} = this.chosen;
    this.compared = `${from} ${to}`;
    fill(this.comparison, !to ? note('There is nothing to compare.') :
      loaded(this.signal, async () => {
        const [before, after] = await Promise.all([this.valueAt(from), this.valueAt(to)]);
        return [note(from ? `From revision ${from} to ${to}` : `At revision ${to}`),
          diffPanel(this.key, before, after)];
      }));
  }
}

/** @param {URLSearchParams} query @param {AbortSignal} signal */
export function showHistory(query, signal) {
  const key = unescaped(query.get('key') || '');
  const value = buttonLink('Value', address('key', {key: escaped(key)}));
  const versions = new Versions(key, query, signal);
  return [h('div', {class: 'title'}, breadcrumbs(key), value), loaded(signal, async () => {
    await versions.walkBack();
    if (versions.versions.size === 0) versions.searchHistory();
    return [h('div', {class: 'sidebar'}, card('Versions', versions.list),
      card('Difference', versions.comparison))];
  })];
}
