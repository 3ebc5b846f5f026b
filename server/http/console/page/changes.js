// Changes of the cluster. Each shows what it will do, and needs the key to be still as shown.

import {change} from './api.js';
import {fromBase64, fromText, toBase64} from './bytes.js';
import {decode} from './decode.js';
import {button, failure, fill, h, name, note} from './dom.js';
import {hexId} from './format.js';
import {diffPanel} from './value.js';

/** @typedef {import('./api.js').Message} Message */
/** @typedef {import('./dom.js').Child} Child */

export function reloadView() {
  window.dispatchEvent(new HashChangeEvent('hashchange'));
}

/**
 * Asks before `act` runs. The dialog stays if that fails, and says why.
 * @param {string} action the text of the button
 * @param {Child[]} description
 * @param {() => Promise<unknown>} act
 */
export function confirm(action, description, act) {
  const problem = h('div');
  const dialog = h('dialog', {'aria-label': action});
  dialog.addEventListener('close', () => dialog.remove());
  const go = button(action, () => {
    go.disabled = true;
    act().then(reloadView, (error) => fill(problem, failure(error)));
  }, 'primary');
  const cancel = button('Cancel', () => dialog.close());
  fill(dialog, h('div', {class: 'stack'}, h('h2', {}, `${action}?`), ...description, problem,
    h('div', {class: 'line end'}, cancel, go)));
  document.body.append(dialog);
  dialog.showModal();
  cancel.focus();
}

/**
 * @param {string} key
 * @param {Message | undefined} shown the KeyValue that the user has seen; undefined: none exists
 * @param {Message} request a RequestOp
 */
async function changeIfUnchanged(key, shown, request) {
  const compare = {key: toBase64(key), target: 'MOD', mod_revision: shown ? shown.mod_revision : 0};
  const answer = await change('/v3/kv/txn',
    {compare: [compare], success: [request], failure: [{request_range: {key: compare.key}}]});
  if (answer.succeeded) return;
  // etcddutl repeats a call whose answer was lost, and the first may have made the change.
  const [present] = answer.responses[0].response_range.kvs || [];
  const put = request.request_put;
  if (put ? present && (present.value || '') === put.value : !present) return;
  throw new Error('The key has changed since you opened it, so it was left as it is. ' +
    'Reload to see its present value.');
}

/** @param {string} key @param {string} before @param {string | null} after null: deleted */
function hazards(key, before, after) {
  const [a, b] = [decode(key, before), decode(key, after || '')];
  return [
    after !== null && a.isJson && !b.isJson &&
      failure('The present value is JSON, and the new one is not valid JSON.'),
    (a.isKubernetes || b.isKubernetes) && h('p', {class: 'failure warn'},
      'This bypasses kube-apiserver, with its validation and finalizers. Prefer kubectl.')];
}

/**
 * @param {string} action
 * @param {string} key
 * @param {Message | undefined} shown
 * @param {string} value
 */
export function confirmPut(action, key, shown, value) {
  const lease = shown && shown.lease;
  const before = fromBase64(shown && shown.value);
  confirm(action, [
    h('p', {}, shown ? 'This changes the value of ' : 'This creates ', name(key),
      lease ? `, which keeps its lease ${hexId(lease)}.` : '. It has no lease.'),
    ...hazards(key, before, value), diffPanel(key, before, value),
  ], () => changeIfUnchanged(key, shown,
    {request_put: {key: toBase64(key), value: toBase64(value), lease}}));
}

/** @param {string} key @param {Message} shown */
export function confirmDelete(key, shown) {
  confirm('Delete', [h('p', {}, 'This deletes the one key ', name(key), '.'),
    ...hazards(key, fromBase64(shown.value), null), diffPanel(key, fromBase64(shown.value), '')],
  () => changeIfUnchanged(key, shown, {request_delete_range: {key: toBase64(key)}}));
}

/**
 * The button that opens the editor, or the reason why there is none.
 * @param {string} key
 * @param {Message} shown
 * @param {HTMLElement} place of the editor
 * @param {() => void} cancel
 */
export function editButton(key, shown, place, cancel) {
  const {text, isKubernetes} = decode(key, fromBase64(shown.value));
  if (text === null) {
    return note('The console does not edit binary values. ',
      isKubernetes ? 'Use kubectl edit.' : 'Use etcdctl put.');
  }
  if (text.includes('\r')) {
    return note('An editor in a browser would drop the carriage returns. Use etcdctl put.');
  }
  return button('Edit', () => {
    const area = h('textarea', {rows: '16', spellcheck: 'false', 'aria-label': 'Value'});
    area.value = text;
    const problem = h('div');
    const review = () => {
      const value = fromText(area.value);
      // One object that it cannot decode makes kube-apiserver fail each list of its kind.
      const isBroken = isKubernetes && !decode(key, value).isKubernetes;
      fill(problem, isBroken && failure('Kubernetes cannot read this. ' +
        'The value must stay valid JSON, with apiVersion and kind.'));
      if (!isBroken) confirmPut('Save', key, shown, value);
    };
    fill(place, area, problem,
      h('div', {class: 'line'}, button('Review', review, 'primary'), button('Cancel', cancel)));
  });
}
