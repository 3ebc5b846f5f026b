// Rectangles whose areas show sizes (Bruls, Huizing and van Wijk: "Squarified Treemaps").

import {h} from './dom.js';

/**
 * @typedef {object} Tile
 * @property {string} label
 * @property {string} detail
 * @property {number} size more than 0
 * @property {number} history the part of the size that is history
 * @property {string} [href]
 */
/** @typedef {{x: number, y: number, width: number, height: number}} Box */

/**
 * The worst ratio of sides, if these areas share a side.
 * @param {number[]} row
 * @param {number} side
 */
function worst(row, side) {
  const thickness = row.reduce((sum, area) => sum + area) / side;
  return Math.max(...row.map((area) => Math.max(area / thickness ** 2, thickness ** 2 / area)));
}

/** @param {number[]} sizes the largest first @param {number} width @param {number} height */
export function layOut(sizes, width, height) {
  const total = sizes.reduce((sum, size) => sum + size, 0);
  const areas = sizes.map((size) => size * width * height / total);
  const free = {x: 0, y: 0, width, height};
  /** @type {Box[]} */
  const boxes = [];
  while (areas.length > 0) {
    const isColumn = free.width >= free.height;
    const side = isColumn ? free.height : free.width;
    const row = areas.splice(0, 1);
    while (areas.length > 0 && worst([...row, areas[0]], side) <= worst(row, side)) {
      row.push(...areas.splice(0, 1));
    }
    const thickness = row.reduce((sum, area) => sum + area) / side;
    let along = 0;
    for (const area of row) {
      const length = area / thickness;
      boxes.push(isColumn ? {x: free.x, y: free.y + along, width: thickness, height: length} :
        {x: free.x + along, y: free.y, width: length, height: thickness});
      along += length;
    }
    free[isColumn ? 'x' : 'y'] += thickness;
    free[isColumn ? 'width' : 'height'] -= thickness;
  }
  return boxes;
}

/**
 * The table beside it has the same links, so the keyboard passes it by.
 * @param {Tile[]} tiles
 */
export function treemap(tiles) {
  const [width, height] = [Math.min(window.innerWidth, 1200), 240];
  const sorted = tiles.slice().sort((a, b) => b.size - a.size);
  const boxes = layOut(sorted.map((tile) => tile.size), width, height);
  return h('div', {class: 'treemap', 'aria-hidden': 'true'}, ...sorted.map((tile, i) => {
    const box = boxes[i];
    const hasRoom = box.width > 70 && box.height > 42;
    const element = h('a', {href: tile.href || false, tabindex: '-1',
      title: `${tile.label}: ${tile.detail}`},
    hasRoom && h('strong', {}, tile.label), hasRoom && h('span', {}, tile.detail));
    Object.assign(element.style, {left: `${100 * box.x / width}%`, top: `${100 * box.y / height}%`,
      width: `${100 * box.width / width}%`, height: `${100 * box.height / height}%`});
    element.style.setProperty('--share', `${100 * tile.history / tile.size}%`);
    return element;
  }));
}
