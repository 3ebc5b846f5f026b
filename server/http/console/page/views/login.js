// Asks for a user of the cluster, or for the code that `etcddutl console` has printed.

import {Code, hasCode, read, setLogin, settings} from '../api.js';
import {card, failure, fill, h, note} from '../dom.js';

/** @param {string} code */
async function enterCode(code) {
  setLogin('', encodeURIComponent(code.trim()));
  try {
    await read('/v3/maintenance/status');
  } catch (error) {
    if (hasCode(error, Code.UNAUTHENTICATED)) throw error;
  }
}

/** @param {string} name @param {string} password */
async function logIn(name, password) {
  setLogin(name, (await read('/v3/auth/authenticate', {name, password})).token);
}

/** @param {() => void} done */
export function showLogin(done) {
  const user = h('input', {name: 'user', autocomplete: 'username', required: true});
  const password = h('input', {
    name: 'password', type: 'password', required: true,
    autocomplete: settings.needs_code ? 'one-time-code' : 'current-password',
  });
  const problem = h('div');
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    (settings.needs_code ? enterCode(password.value) : logIn(user.value, password.value))
      .then(done, (error) => fill(problem, failure(error)));
  };
  const fields = settings.needs_code ?
    [note('etcddutl has printed a code in its terminal.'), h('label', {}, 'Code', password)] :
    [note('The console has the permissions of your user, and no others.'),
      h('label', {}, 'User', user), h('label', {}, 'Password', password)];
  return h('div', {class: 'login'}, card('Log in', h('form', {class: 'stack', onsubmit},
    ...fields, problem, h('button', {class: 'primary'}, 'Log in'))));
}
