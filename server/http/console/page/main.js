// The frame of the page: the address chooses a view.

import * as api from './api.js';
import {address, badge, button, failure, fill, h, name, note} from './dom.js';
import {fromText} from './bytes.js';
import {showHistory} from './views/history.js';
import {showKey} from './views/key.js';
import {showKeys} from './views/keys.js';
import {showLeases} from './views/leases.js';
import {showLive} from './views/live.js';
import {showLoad} from './views/load.js';
import {showLogin} from './views/login.js';
import {showOverview} from './views/overview.js';
import {showQuotas} from './views/quotas.js';

/**
 * @typedef {object} View
 * @property {string} title
 * @property {(query: URLSearchParams, signal: AbortSignal) => import('./dom.js').Child[]} show
 * @property {string} [under] the view whose tab it shares
 */

/** @type {Map<string, View>} */
const views = new Map([
  ['', {title: 'Overview', show: showOverview}],
  ['keys', {title: 'Keys', show: showKeys}],
  ['key', {title: 'Key', show: showKey, under: 'keys'}],
  ['history', {title: 'History', show: showHistory, under: 'keys'}],
  ['live', {title: 'Live', show: showLive}],
  ['load', {title: 'Load', show: showLoad}],
  ['leases', {title: 'Leases', show: showLeases}],
  ['quotas', {title: 'Quotas', show: showQuotas}],
]);

/** @param {string} selector */
function find(selector) {
  return /** @type {HTMLElement} */ (document.querySelector(selector));
}

let shown = new AbortController();
let asksForLogin = false;

function endView() {
  shown.abort();
  shown = new AbortController();
  for (const dialog of document.querySelectorAll('dialog')) dialog.remove();
}

function drawAccount() {
  const logOut = () => {
    api.setLogin('', '');
    drawView();
  };
  fill(find('#account'), !api.settings.changes && badge('read only'),
    api.user() && name(fromText(api.user())), api.user() && button('Log out', logOut));
}

function drawView() {
  endView();
  asksForLogin = false;
  const [, path = '', query = ''] = /^#\/([^?]*)\??(.*)$/.exec(location.hash) || [];
  const view = views.get(path);
  const tab = view && view.under || path;
  fill(find('nav'), ...Array.from(views).filter(([, each]) => !each.under).map(([key, each]) =>
    h('a', {href: address(key), 'aria-current': key === tab && 'page'}, each.title)));
  drawAccount();
  document.title = view ? `${view.title} · etcdd` : 'etcdd';
  const main = find('main');
  const hadFocus = main.contains(document.activeElement);
  fill(main, ...view ? view.show(new URLSearchParams(query), shown.signal) :
    [note('The console has no such view.')]);
  if (hadFocus && !main.contains(document.activeElement)) main.focus({preventScroll: true});
}

function drawLogin() {
  if (asksForLogin) return;
  endView();
  asksForLogin = true;
  api.setLogin('', '');
  drawAccount();
  fill(find('main'), showLogin(drawView));
  find('main input').focus();
}

api.events.addEventListener('login', drawLogin);
api.events.addEventListener('away', () => find('#connection').hidden = !api.isAway);
api.loadSettings().then(() => {
  window.addEventListener('hashchange', drawView);
  drawView();
}, (error) => fill(find('main'), failure(error)));
