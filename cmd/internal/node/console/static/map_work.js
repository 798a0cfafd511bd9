// The parked and failing work of a module, as the map shows it: a badge on the module's box, and links to the lists of that work.
import { address, html, many, nothing, number } from './parts.js'

/** @typedef {{state: 'parked' | 'failing', count: number, text: string, href: string}} WorkItem */

/** @param {Picture} map @param {string} module @returns {WorkItem[]} */
export function stuckWorkOf(map, module) {
  const work = map.stuck_work?.[module] || {}
  /** @param {WorkItem['state']} state @param {string} listState @param {Record<string, number>} [counts] */
  const events = (state, listState, counts = {}) => Object.entries(counts).map(([subscriber, count]) => (
    { state, count, text: `${many(count, `${state} event`)} for ${subscriber}`, href: address('events', { subscriber, state: listState }) }))
  /** @param {WorkItem['state']} state @param {number} [count] */
  const runs = (state, count) => count ? [{ state, count, text: many(count, `${state} run`), href: address('flows', { status: state }) }] : []
  /** @type {WorkItem[]} */
  const schedules = (work.failed_schedules || []).map(name => ({ state: 'failing', count: 1, text: `schedule ${name} failed`, href: '#/schedules' }))
  /** @type {WorkItem[]} */
  const mails = work.failing_mails ? [{ state: 'failing', count: work.failing_mails, text: many(work.failing_mails, 'unsent mail'), href: '#/nodes' }] : []
  return [
    ...events('parked', 'parked', work.parked_events), ...runs('parked', work.parked_runs),
    ...events('failing', 'retrying', work.failing_events), ...events('failing', 'waiting', work.postponed_events),
    ...runs('failing', work.failing_runs), ...schedules, ...mails,
  ]
}

/**
 * The badge leads to the list of the work. If there are several lists, it leads to the module's details, which link to each.
 * @param {WorkItem[]} items @param {string} detailsHref
 */
export function workBadge(items, detailsHref) {
  if (!items.length) return nothing
  const counts = ['parked', 'failing'].flatMap(state => {
    const count = items.reduce((sum, item) => item.state === state ? sum + item.count : sum, 0)
    return count ? [`${number(count)} ${state}`] : []
  })
  return html`<a class="badge" href=${items.length === 1 ? items[0].href : detailsHref}
    title=${items.map(item => item.text).join(', ')}>${counts.join(', ')}</a>`
}

/** @param {WorkItem[]} items */
export const workLinks = items => items.map(item => html`<p class="refusal"><a class="failing" href=${item.href}>${item.text}</a></p>`)
