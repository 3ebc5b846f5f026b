// Shows a value, or the difference between two. Secrets stay out of the page until asked for.

import {decode} from './decode.js';
import {diff} from './diff.js';
import {button, facts, fill, h, note} from './dom.js';
import {counted} from './format.js';

/** @typedef {import('./dom.js').Child} Child */

// A browser takes long to lay out more than this at once.
const CHARACTERS_AT_ONCE = 100000;
const DIFF_LINES_MAX = 2000;
const DIFF_LINE_LENGTH_MAX = 2000;
const CONTEXT_LINES = 3;

/** @param {boolean} isSecret @param {() => Child[]} draw */
function concealed(isSecret, draw) {
  const place = h('div', {class: 'stack'});
  if (!isSecret) fill(place, ...draw());
  else {
    fill(place, h('div', {class: 'line'}, note('This may be a secret.'),
      button('Show the secret', () => fill(place, ...draw()))));
  }
  return place;
}

/** @param {string} text */
function longText(text) {
  const shown = h('pre', {class: 'value', tabindex: '0'}, text.slice(0, CHARACTERS_AT_ONCE));
  if (text.length <= CHARACTERS_AT_ONCE) return [shown];
  const more = button(`Show all ${counted(text.length, 'character')}`, () => {
    shown.textContent = text;
    more.remove();
  });
  return [shown, more];
}

/** @param {string} key @param {string} value */
export function valuePanel(key, value) {
  if (value === '') return note('The value is empty.');
  const decoded = decode(key, value);
  return h('div', {class: 'stack'}, facts([['Kind', decoded.kind], ...decoded.facts]),
    concealed(decoded.isSecret, () => {
      const tabs = h('span', {class: 'choice', role: 'group', 'aria-label': 'Form'});
      const text = h('div');
      /** @param {number} chosen */
      const choose = (chosen) => {
        fill(tabs, ...decoded.forms.map(([form], i) => h('button',
          {type: 'button', 'aria-pressed': String(i === chosen), onclick: () => choose(i)}, form)));
        fill(text, ...longText(decoded.forms[chosen][1]()));
      };
      choose(0);
      return [h('div', {}, tabs), text];
    }));
}

/**
 * Long lines are cut into several, so that a change shows wherever it is.
 * @param {string} text
 */
function folded(text) {
  return text.replace(new RegExp(`[^\n]{1,${DIFF_LINE_LENGTH_MAX}}\n?`, 'g'),
    (line, at) => line.endsWith('\n') || at + line.length === text.length ? line : `${line}\n`);
}

/** @param {string} before @param {string} after */
function diffLines(before, after) {
  const lines = diff(folded(before), folded(after));
  const isShown = (/** @type {number} */ i) => lines
    .slice(Math.max(i - CONTEXT_LINES, 0), i + CONTEXT_LINES + 1).some(({mark}) => mark !== ' ');
  const shown = [];
  let [i, characters] = [0, 0];
  for (; i < lines.length; ++i) {
    if (shown.length >= DIFF_LINES_MAX || characters >= CHARACTERS_AT_ONCE) break;
    const {mark, line} = lines[i];
    if (isShown(i)) {
      shown.push(h(mark === '+' ? 'ins' : mark === '-' ? 'del' : 'span', {}, `${mark} ${line}`));
      characters += line.length;
    } else if (i === 0 || isShown(i - 1)) {
      shown.push(h('span', {class: 'gap'}, '⋯'));
    }
  }
  const hidden = lines.slice(i).filter(({mark}) => mark !== ' ').length;
  return [h('pre', {class: 'diff', tabindex: '0'}, ...shown),
    hidden > 0 && note(`Not shown: ${counted(hidden, 'more changed line')}.`)];
}

/**
 * In the best form that both values have, and in which they differ.
 * @param {string} key
 * @param {string} before
 * @param {string} after
 */
export function diffPanel(key, before, after) {
  if (before === after) return note('The values are the same.');
  // An empty value can be shown in every form of the other.
  const [a, b] = [decode(key, before || after), decode(key, after || before)];
  return concealed(a.isSecret || b.isSecret, () => {
    for (const [form, drawBefore] of a.forms) {
      const same = b.forms.find(([other]) => other === form);
      if (!same) continue;
      const texts = [before && drawBefore(), after && same[1]()];
      if (texts[0] !== texts[1]) return diffLines(texts[0], texts[1]);
    }
    return [];
  });
}
