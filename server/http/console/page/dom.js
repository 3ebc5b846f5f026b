// The parts that views are made of. Whatever is given as a string becomes text, never markup.

import {escaped} from './bytes.js';

/** @typedef {Node | string | false | null | undefined} Child */

/**
 * A new element. An attribute whose name begins with "on" is a listener.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, string | boolean | ((event: Event) => unknown)>} attributes
 * @param {Child[]} children
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(name.slice(2), value);
    else if (value !== false) element.setAttribute(name, value === true ? '' : value);
  }
  fill(element, ...children);
  return element;
}

/**
 * Replaces the children. The focus goes to the new element with the same label.
 * @param {Element} element
 * @param {Child[]} children
 */
export function fill(element, ...children) {
  const focused = element.contains(document.activeElement) ? document.activeElement : null;
  element.replaceChildren(.../** @type {(Node | string)[]} */ (children.filter(Boolean)));
  if (!focused || focused === element) return;
  const labelOf = (/** @type {Element} */ each) => each.ariaLabel || each.textContent;
  const again = Array.from(element.querySelectorAll(focused.localName))
    .find((each) => labelOf(each) === labelOf(focused));
  if (again instanceof HTMLElement) again.focus({preventScroll: true});
}

/**
 * The address of a view.
 * @param {string} view
 * @param {Record<string, string>} parameters
 */
export function address(view, parameters = {}) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value));
  return `#/${view}${String(query) ? '?' : ''}${String(query).replace(/%2F/g, '/')}`;
}

/** @param {string} bytes @param {string} [shown] the part of them that the link shows */
export function keyLink(bytes, shown = bytes) {
  return h('a', {class: 'name', href: address('key', {key: escaped(bytes)})}, name(shown));
}

/** @param {string} bytes @param {string} [shown] */
export function prefixLink(bytes, shown = bytes) {
  const href = address('keys', {prefix: escaped(bytes)});
  return h('a', {class: 'name', href}, shown ? name(shown) : 'all keys');
}

/**
 * A key or another name, cut to what a line can show.
 * @param {string} bytes
 */
export function name(bytes) {
  const SHOWN_MAX = 300;
  return h('bdi', {}, escaped(bytes.slice(0, SHOWN_MAX)), bytes.length > SHOWN_MAX && '…');
}

/** @param {string} title @param {Child[]} children */
export function card(title, ...children) {
  return h('section', {class: 'card'}, title && h('h2', {}, title), ...children);
}

/** @param {string} text @param {() => unknown} act @param {string} [kind] */
export function button(text, act, kind = '') {
  return h('button', {type: 'button', class: kind, onclick: () => act()}, text);
}

/** @param {string} text @param {string} href */
export function buttonLink(text, href) {
  return h('a', {class: 'button', href}, text);
}

/** @param {string} text @param {'good' | 'warn' | 'bad' | ''} [kind] */
export function badge(text, kind = '') {
  return h('span', {class: `badge ${kind}`}, text);
}

/** @param {Child[]} children */
export function note(...children) {
  return h('p', {class: 'note'}, ...children);
}

/** @param {unknown} error */
export function failure(error) {
  return h('p', {class: 'failure', role: 'alert'},
    error instanceof Error ? error.message : String(error));
}

/**
 * @param {string[]} headings a heading that begins with "#" is that of numbers
 * @param {(Child | Child[])[][]} rows
 * @param {string} empty what stands in place of no rows
 */
export function table(headings, rows, empty) {
  if (rows.length === 0) return note(empty);
  const kinds = headings.map((heading) => heading.startsWith('#') && 'number');
  return h('div', {class: 'scroll'}, h('table', {},
    h('thead', {}, h('tr', {}, ...headings.map(
      (heading, i) => h('th', {scope: 'col', class: kinds[i]}, heading.replace('#', ''))))),
    h('tbody', {}, ...rows.map((row) => h('tr', {}, ...row.map(
      (cell, i) => h('td', {class: kinds[i]}, ...[cell].flat())))))));
}

/** @param {[string, Child][]} pairs those without a value are left out */
export function facts(pairs) {
  return h('dl', {}, ...pairs.filter(([, value]) => value).map(
    ([term, value]) => h('div', {}, h('dt', {}, term), h('dd', {}, value))));
}

/** @param {number} share from 0 to 1 @param {boolean} isLimit it warns when nearly full */
export function bar(share, isLimit) {
  const level = !isLimit || share < 0.8 ? '' : share < 0.95 ? 'warn' : 'bad';
  const filled = h('span', {class: level});
  filled.style.width = `${Math.min(share || 0, 1) * 100}%`;
  return h('span', {class: 'bar', 'aria-hidden': 'true'}, filled);
}

/**
 * Links of which one is the present choice.
 * @param {string} label
 * @param {[string, string][]} choices value and text
 * @param {string} chosen
 * @param {(value: string) => string} addressOf
 */
export function choice(label, choices, chosen, addressOf) {
  return h('span', {class: 'choice', role: 'group', 'aria-label': label}, ...choices.map(
    ([value, text]) => h('a', {href: addressOf(value), 'aria-current': value === chosen && 'true'},
      text)));
}

/**
 * A form of one line.
 * @param {string} label
 * @param {string} value
 * @param {string} action
 * @param {(value: string) => string} addressOf
 */
export function lineForm(label, value, action, addressOf) {
  const input = h('input', {value, 'aria-label': label, placeholder: label, spellcheck: 'false'});
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    location.hash = addressOf(input.value);
  };
  return h('form', {class: 'line', onsubmit}, input, h('button', {}, action));
}
