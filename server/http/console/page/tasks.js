// Work of a view that takes time. All of it ends with the view, whose signal says so.

import {ApiError, Code, hasCode, isPassing, watchOnce} from './api.js';
import {failure, fill, h, note} from './dom.js';
import {big} from './format.js';

/** @typedef {import('./api.js').Message} Message */
/** @typedef {import('./dom.js').Child} Child */

const RETRY_MS = 2000;

/** @param {number} ms */
function pause(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** @param {unknown} error */
function explained(error) {
  if (hasCode(error, Code.PERMISSION_DENIED)) return note('Your user may not see this.');
  if (hasCode(error, Code.UNIMPLEMENTED)) {
    return note('The member runs etcd or an older etcdd, which cannot tell this.');
  }
  return failure(error);
}

/**
 * A place that shows what `draw` returns, or that it is loading, or why it has failed. It tries
 * again while the cluster is away. What it showed last stays then, and is marked as old.
 * @param {AbortSignal} signal
 * @param {() => Promise<Child[]>} draw
 * @param {number} [everyMs] draws again so often, while the tab is visible
 */
export function loaded(signal, draw, everyMs) {
  const problem = h('div');
  const content = h('div', {class: 'stack'}, note('Loading…'));
  const place = h('div', {'aria-busy': 'true'}, problem, content);
  let hasContent = false;
  const run = async () => {
    while (!signal.aborted) {
      let wait = everyMs;
      try {
        if (!hasContent || !document.hidden) {
          fill(content, ...await draw());
          hasContent = true;
          fill(problem);
          content.classList.remove('old');
        }
      } catch (error) {
        if (!(error instanceof ApiError)) console.error(error);
        fill(problem, explained(error));
        if (hasContent && isPassing(error)) content.classList.add('old');
        else fill(content);
        wait = isPassing(error) ? RETRY_MS : undefined;
      }
      place.removeAttribute('aria-busy');
      if (wait === undefined) return;
      await pause(wait);
    }
  };
  run();
  return place;
}

/**
 * Gives `take` each event once, in order, across restarts of the member. A refusal ends it.
 * @param {Message} range key and range_end
 * @param {bigint} from the first revision; 0: what happens next
 * @param {AbortSignal} signal
 * @param {(events: Message[]) => void} take it gets none when a watch has begun
 * @param {(revision: bigint) => void} onCompacted events before this revision are lost
 */
export async function follow(range, from, signal, take, onCompacted) {
  let next = from;
  /** @param {Message} response */
  const onResponse = (response) => {
    if (response.compact_revision) {
      next = big(response.compact_revision);
      onCompacted(next);
      return false;
    }
    if (response.canceled) throw new ApiError(0, response.cancel_reason || 'The watch has ended.');
    if (next === 0n) next = big(response.header.revision) + 1n;
    if (response.created) take([]);
    if (response.events) {
      next = big(response.events[response.events.length - 1].kv.mod_revision) + 1n;
      take(response.events);
    }
    return true;
  };
  while (!signal.aborted) {
    try {
      await watchOnce({...range, start_revision: String(next)}, signal, onResponse);
    } catch (error) {
      if (!isPassing(error)) throw error;
      await pause(RETRY_MS);
    }
  }
}
