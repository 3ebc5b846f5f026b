// Calls of the cluster's API, as JSON.

/** @typedef {Record<string, any>} Message */

const TIMEOUT_MS = 10000;
export const Code = {
  INVALID_ARGUMENT: 3, DEADLINE_EXCEEDED: 4, PERMISSION_DENIED: 7, OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12, UNAVAILABLE: 14, UNAUTHENTICATED: 16,
};

export class ApiError extends Error {
  /** @param {number} code gRPC's @param {string} message */
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

/** @param {unknown} error @param {number[]} codes */
export function hasCode(error, ...codes) {
  return error instanceof ApiError && codes.includes(error.code);
}

/**
 * Whether the same call may succeed later.
 * @param {unknown} error
 */
export function isPassing(error) {
  return hasCode(error, Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED) ||
    (error instanceof ApiError && error.message === 'etcdserver: too many requests');
}

/** What the server has said of this console. */
export const settings = {changes: false, needs_code: false};

/** It sends "login" when a login is needed, and "away" when `isAway` has changed. */
export const events = new EventTarget();
/** Whether the last call has found no server. */
export let isAway = false;

/** @param {boolean} away */
function setAway(away) {
  if (away === isAway) return;
  isAway = away;
  events.dispatchEvent(new Event('away'));
}

export async function loadSettings() {
  Object.assign(settings, await (await fetch('settings.json')).json());
}

/**
 * The login lasts as long as the tab.
 * @param {string} user
 * @param {string} token
 */
export function setLogin(user, token) {
  sessionStorage.setItem('user', user);
  sessionStorage.setItem('token', token);
}

export function user() {
  return sessionStorage.getItem('user') || '';
}

/** @param {Message} answer */
function checked(answer) {
  if (!answer.error) return answer;
  const {code, message} = answer.error;
  if (code === Code.UNAUTHENTICATED || message === 'etcdserver: user name is empty' ||
      message === 'etcdserver: revision of auth store is old') {
    events.dispatchEvent(new Event('login'));
  }
  throw new ApiError(code, message);
}

/** @param {string} path @param {Message} request @param {AbortSignal} signal */
async function post(path, request, signal) {
  /** @type {Record<string, string>} */
  const headers = {'Content-Type': 'application/json', 'Grpc-Metadata-Etcdd-Wants-Reason': 'true'};
  const token = sessionStorage.getItem('token');
  if (token) headers.Authorization = token;
  const body = JSON.stringify(request);
  const response = await fetch(`api${path}`, {method: 'POST', headers, body, signal});
  setAway(false);
  if (response.ok) return response;
  throw new ApiError(response.status < 500 ? Code.INVALID_ARGUMENT : Code.UNAVAILABLE,
    `HTTP ${response.status}: ${await response.text()}`);
}

function noAnswer() {
  setAway(true);
  return new ApiError(Code.UNAVAILABLE, 'The member does not answer.');
}

/**
 * @param {string} path
 * @param {Message} [request]
 * @returns {Promise<Message>}
 */
export async function read(path, request = {}) {
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), TIMEOUT_MS);
  try {
    return checked(await (await post(path, request, timeout.signal)).json());
  } catch (error) {
    throw error instanceof ApiError ? error : noAnswer();
  } finally {
    clearTimeout(timer);
  }
}

/** @param {string} path @param {Message} request */
export async function change(path, request) {
  try {
    return await read(path, request);
  } catch (error) {
    if (!(error instanceof ApiError) || !isPassing(error)) throw error;
    throw new ApiError(error.code,
      `${error.message} The change may have been made all the same: reload to see.`);
  }
}

/**
 * One watch. `take` gets each response; it returns false to end the stream.
 * @param {Message} request a WatchCreateRequest
 * @param {AbortSignal} signal
 * @param {(response: Message) => boolean} take
 */
export async function watchOnce(request, signal, take) {
  const decoder = new TextDecoder();
  const stop = new AbortController();
  const abort = () => stop.abort();
  signal.addEventListener('abort', abort);
  try {
    const response = await post('/v3/watch', {create_request: request}, stop.signal);
    const reader = /** @type {ReadableStream<Uint8Array>} */ (response.body).getReader();
    let rest = '';
    for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
      const lines = decoder.decode(piece.value, {stream: true}).split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop() || '';
      for (const line of lines) if (line && !take(checked(JSON.parse(line)).result)) return;
    }
    if (rest) checked(JSON.parse(rest));
  } catch (error) {
    if (error instanceof ApiError) throw error;
    if (!signal.aborted) throw noAnswer();
  } finally {
    signal.removeEventListener('abort', abort);
    abort();
  }
}
