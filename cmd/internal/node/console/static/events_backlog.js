// Narrows the subscribers' backlog to the filter of the Events page, so that a row's counts and buttons mean the listed events.
import { get } from './node.js'

/** The nodes count a backlog only as a whole. So this page counts deliveries, up to the largest page of a list. */
export const maxCounted = 1000

/** Returns the parts of a filter that a subscriber's buttons must keep. @param {Record<string, string>} filter */
export const scopeOf = filter => Object.fromEntries(['tenant', 'topic', 'key', 'since', 'until'].filter(name => filter[name]).map(name => [name, filter[name]]))

/**
 * Returns the backlog and the parked deliveries within a filter. isPartial is true if more deliveries match than were counted.
 * @param {Backlog[]} whole
 * @param {Record<string, string>} filter
 * @returns {Promise<{backlog: Backlog[], parked: Entry[], isPartial: boolean}>}
 */
export async function backlogWithin(whole, filter) {
  const scope = scopeOf(filter)
  const hasParked = whole.some(b => b.parked)
  if (!Object.keys(scope).length) {
    return { backlog: whole, parked: hasParked ? (await get('/events/cluster', { state: 'parked', limit: 200 })).items : [], isPartial: false }
  }
  const { subscriber } = filter
  /** @type {{items: Entry[], next?: string}[]} */
  const pages = await Promise.all(['parked', 'waiting', 'retrying'].map(state => get('/events/cluster', { ...scope, subscriber, state, limit: maxCounted })))
  const [parked, waiting, retrying] = pages.map(page => page.items)
  const backlog = whole.filter(b => !subscriber || b.subscriber === subscriber).map(b => {
    const isOwn = (/** @type {Entry} */ r) => r.subscriber === b.subscriber && r.topic.startsWith(`${b.module}.`)
    const open = [...waiting, ...retrying].filter(isOwn)
    const oldest = open.map(r => r.time).sort((x, y) => Date.parse(x) - Date.parse(y))[0]
    // The node's reasons may be those of another tenant, and the list below has each delivery's own.
    const counts = { open: open.length, failing: open.filter(r => r.attempts > 0).length, parked: parked.filter(isOwn).length }
    return { ...b, ...counts, oldest, postponed: 0, retry_reason: '' }
  })
  return { backlog, parked, isPartial: pages.some(page => page.next) }
}
