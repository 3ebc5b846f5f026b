// Lines over time, drawn by Chart.js.

import {h} from './dom.js';

/** @typedef {{label: string, data: {x: number, y: number | null}[]}} Series x in Unix seconds */

/** @param {string} variable of style.css */
function color(variable) {
  return getComputedStyle(document.documentElement).getPropertyValue(variable).trim();
}

/** @param {number} seconds */
function clock(seconds) {
  return new Date(seconds * 1000).toTimeString().slice(0, 5);
}

export class Plot {
  /** @param {string} title @param {(value: number) => string} format @param {AbortSignal} signal */
  constructor(title, format, signal) {
    this.title = title;
    this.format = format;
    this.canvas = h('canvas', {role: 'img', 'aria-label': title});
    this.element = h('div', {class: 'plot'}, this.canvas);
    const {Chart} = /** @type {any} */ (window);
    const label = (/** @type {any} */ point) => `${point.dataset.label}: ${format(point.parsed.y)}`;
    const time = (/** @type {any[]} */ [point]) => clock(point.parsed.x);
    this.chart = new Chart(this.canvas, {
      type: 'line',
      options: {
        animation: false, parsing: false, maintainAspectRatio: false,
        interaction: {mode: 'nearest', axis: 'x', intersect: false},
        elements: {point: {radius: 0}, line: {borderWidth: 1.5}},
        plugins: {
          legend: {position: 'bottom', labels: {boxWidth: 10, boxHeight: 2}},
          tooltip: {callbacks: {label, title: time}},
        },
        scales: {
          x: {type: 'linear', grid: {display: false},
            ticks: {callback: clock, maxRotation: 0, includeBounds: false}},
          y: {beginAtZero: true, ticks: {callback: format, maxTicksLimit: 5}},
        },
      },
    });
    signal.addEventListener('abort', () => this.chart.destroy());
  }

  /** @param {Series[]} series @param {number} now in Unix seconds */
  draw(series, now) {
    if (!this.chart.canvas) return;
    const {scales, plugins} = this.chart.options;
    const first = Math.min(now - 240, ...series.map(({data}) => data.length ? data[0].x : now));
    Object.assign(scales.x, {min: first, max: now});
    scales.x.ticks.stepSize = now - first > 1500 ? 900 : now - first > 400 ? 300 : 60;
    scales.x.ticks.color = scales.y.ticks.color = plugins.legend.labels.color = color('--muted');
    scales.y.grid.color = color('--line');
    this.chart.data.datasets = series.map((each, i) => {
      const line = color(`--series-${i % 5}`);
      return {...each, borderColor: line, backgroundColor: line};
    });
    this.chart.update();
    const last = series.filter(({data}) => data.length).map(
      ({label, data}) => `${label} ${this.format(data[data.length - 1].y || 0)}`);
    this.canvas.setAttribute('aria-label', `${this.title}: ${last.join(', ')}`);
  }
}
