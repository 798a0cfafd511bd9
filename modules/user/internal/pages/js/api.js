// Sends the requests of all pages. Paths are resolved against the page, because a proxy may serve the gateway under a prefix.
import { loadItem, storeItem } from './storage.js'

/**
 * @typedef {{token_type: string, access_token: string}} Session
 * @typedef {{name: string, title: string}} Provider
 * @typedef {{providers: Provider[], factors: string[], sign_up_open: boolean, sends_mail: boolean}} Options
 */

/** Without the gateway's option Cookie, a sign-in is good only for these pages, and only in this tab. */
export const usesCookie = 'cookie' in document.documentElement.dataset

const requestTimeoutMs = 30_000

/** Problem is a failed request. Its status is 0 if no response has arrived. */
export class Problem extends Error {
  /** @param {Response | null} response @param {any} body */
  constructor(response, body) {
    super(body?.detail ?? '')
    this.status = response?.status ?? 0
    this.body = body
    /** @type {string} */
    this.code = body?.code ?? ''
    this.retryAfterSeconds = Number(response?.headers.get('Retry-After'))
    // Other responses with the status 401 are about a password or a code.
    this.needsToken = this.code === 'unauthenticated' || Boolean(response?.headers.get('WWW-Authenticate')?.includes('invalid_token'))
  }
}

/**
 * Reports whether an error is a Problem with one of the codes.
 * @param {unknown} error @param {string[]} codes
 */
export const hasCode = (error, ...codes) => error instanceof Problem && codes.includes(error.code)

/**
 * Sends a request, and returns the JSON of its response. It throws a Problem.
 * @param {string} method @param {string} path @param {object} [body] @param {string | null} [authorization]
 * @returns {Promise<any>}
 */
export async function send(method, path, body, authorization) {
  const headers = new Headers({ 'Holon-Errors': 'problem' }) // the program may have chosen another format for errors
  if (body) headers.set('Content-Type', 'application/json')
  if (authorization) headers.set('Authorization', authorization)
  const request = { method, headers, body: JSON.stringify(body), signal: AbortSignal.timeout?.(requestTimeoutMs) }
  const response = await fetch(`..${path}`, request).catch(() => null)
  const json = await response?.json().catch(() => null)
  if (!response?.ok) throw new Problem(response, json)
  return json
}

/**
 * Sends a request for the signed-in user. If the access token in the cookie has expired, it refreshes the session and tries again.
 * @param {string} method @param {string} path @param {object} [body]
 */
export async function sendAsUser(method, path, body) {
  if (!usesCookie) return send(method, path, body, loadItem('token'))
  try {
    return await send(method, path, body)
  } catch (error) {
    if (!(error instanceof Problem && error.needsToken)) throw error
    await send('POST', '/sessions/refresh').catch(failure => Promise.reject(failure.status === 401 ? error : failure))
    return send(method, path, body)
  }
}

/**
 * Uses a new session for further requests. With a cookie, the browser does that by itself.
 * @param {Session | undefined} session
 */
export function keepSession(session) {
  if (session && !usesCookie) storeItem('token', `${session.token_type} ${session.access_token}`)
}

/** @returns {Promise<Options>} */
export const loadOptions = () => send('GET', '/sessions/options')
