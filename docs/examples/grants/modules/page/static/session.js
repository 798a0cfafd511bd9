// Sends requests and receives live updates for the signed-in user. The browser keeps both tokens in cookies, which scripts cannot read.

/** The error for a request that needs a new sign-in. */
export class SignedOut extends Error {}

/** The error for a member who has signed in without the second factor that the foundation requires. */
export class NeedsSecondFactor extends Error {}

/** @type {number | undefined} */
let refreshTimer

/**
 * Replaces the access token, and returns false if the session has ended. It runs again before the new token expires, because links and
 * videos cannot repeat a refused request.
 */
export async function refresh() {
  const response = await fetch('/sessions/refresh', { method: 'POST' })
  if (response.status === 401) return false
  const { expires_in } = await read(response)
  clearTimeout(refreshTimer)
  refreshTimer = setTimeout(() => refresh().catch(console.warn), (expires_in * 1000) / 2)
  return true
}

/**
 * Sends a request, and returns its JSON. If the access token has expired, it refreshes the token and repeats the request.
 * @param {string} method
 * @param {string} path
 * @param {object} [content] a file, or a value to send as JSON
 * @param {Record<string, string>} [headers]
 */
export async function api(method, path, content, headers = {}) {
  const request = content instanceof Blob || !content
    ? { method, headers, body: content }
    : { method, headers: { ...headers, 'Content-Type': 'application/json' }, body: JSON.stringify(content) }
  const response = await fetch(path, request)
  if (response.status !== 401) return read(response)
  if (!(await refresh())) throw new SignedOut()
  return read(await fetch(path, request))
}

/**
 * Returns a response's JSON, or throws its problem.
 * @param {Response} response
 * @returns {Promise<any>}
 */
async function read(response) {
  if (response.status === 204) return null
  const body = await response.json()
  if (body.code === 'second_factor_required') throw new NeedsSecondFactor(body.detail)
  if (!response.ok) throw new Error(body.detail)
  return body
}

/**
 * Calls onChange whenever an application changes. It also calls onChange when the stream opens, because changes before that are missed.
 * The gateway ends the stream when its token expires or its user loses a role, and watch then opens a new stream.
 * @param {string} path
 * @param {() => void} onChange
 * @param {(state: 'live' | 'reconnecting' | 'signed out') => void} onState
 */
export function watch(path, onChange, onState) {
  const stream = new EventSource(path)
  stream.onmessage = onChange
  stream.onopen = () => {
    onState('live')
    onChange()
  }
  stream.onerror = async () => {
    stream.close()
    onState('reconnecting')
    const isSignedIn = await refresh().catch(() => true) // an outage does not end the session
    if (isSignedIn) setTimeout(watch, 1000, path, onChange, onState)
    else onState('signed out')
  }
}
