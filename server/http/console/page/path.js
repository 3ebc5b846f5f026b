// The way from the root to a key or a prefix, as links.

import {h, name, prefixLink} from './dom.js';

const PARTS_MAX = 30;

/** @param {string} path bytes */
export function breadcrumbs(path) {
  const heading = h('h1', {class: 'path'}, path ? prefixLink('') : 'All keys');
  let begin = 0;
  for (let parts = 0; parts < PARTS_MAX; ++parts) {
    const end = path.indexOf('/', begin) + 1;
    if (end === 0 || end === path.length) break;
    heading.append(prefixLink(path.slice(0, end), path.slice(begin, end)));
    begin = end;
  }
  if (path) heading.append(name(path.slice(begin)));
  return heading;
}
