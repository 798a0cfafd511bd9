// Draws the arrows of the map, with their labels and their legend.
import { html, nothing, number, rate, repeat, svg } from './parts.js'

/**
 * @typedef {import('./map_graph.js').Arrow} Arrow
 * @typedef {import('./map_layout.js').Route} Route
 * @typedef {{arrow: Arrow, route: Route, isStub: boolean}} RoutedArrow
 * @typedef {{x: number, y: number, text: string, colour: string}} Label
 */

/** The busiest calls show their rates. The other arrows do so only for the highlighted module. */
const labelledCalls = 3
const labelSize = { width: 60, height: 12 }

/** @param {Arrow} arrow @param {'per_second' | 'failed_per_second' | 'waiting' | 'open' | 'parked' | 'failing'} field */
const total = (arrow, field) => arrow.lines.reduce((sum, line) => sum + (line[field] || 0), 0)

/** Returns the class for an arrow's thickness. @param {number} perSecond */
const thickness = perSecond => perSecond <= 0 ? 'zero' : perSecond < 1 ? 'one' : perSecond < 100 ? 'two' : 'three'

/** Says what fails on an arrow, or returns an empty string. @param {Arrow} arrow */
function failureOf(arrow) {
  if (total(arrow, 'parked')) return `× ${number(total(arrow, 'parked'))} parked`
  if (total(arrow, 'failing')) return `× ${number(total(arrow, 'failing'))} failing`
  return total(arrow, 'failed_per_second') ? `× ${number(total(arrow, 'failed_per_second'))} failed/s` : ''
}

/** @param {Arrow} arrow */
const colourOf = arrow => failureOf(arrow) ? 'failing' : arrow.kind === 'event' ? 'event' : 'call'

/** @param {Arrow} arrow @param {boolean} showsRate @param {boolean} isHighlighted */
function labelOf(arrow, showsRate, isHighlighted) {
  if (failureOf(arrow)) return isHighlighted || arrow.kind !== 'event' ? failureOf(arrow) : '' // the subscriber's badge counts the events
  const waiting = total(arrow, 'waiting') + total(arrow, 'open')
  const perSecond = total(arrow, 'per_second')
  return waiting ? `${number(waiting)} waiting` : showsRate && perSecond ? rate(perSecond) : ''
}

/** Moves each label down until it covers no other. @param {Label[]} labels */
function separate(labels) {
  labels.sort((a, b) => a.y - b.y)
  for (const [i, label] of labels.entries()) {
    const above = labels.slice(0, i).filter(other => Math.abs(other.x - label.x) < labelSize.width)
    label.y = Math.max(label.y, ...above.map(other => other.y + labelSize.height))
  }
  return labels
}

/** @param {RoutedArrow[]} all @param {string} highlighted the name of a box, or an empty string */
export function drawArrows(all, highlighted) {
  /** @param {Arrow} arrow */
  const isNear = arrow => arrow.from === highlighted || arrow.to === highlighted
  const busiest = all.filter(({ arrow, isStub }) => arrow.kind === 'call' && !isStub).map(({ arrow }) => arrow)
    .sort((a, b) => total(b, 'per_second') - total(a, 'per_second')).slice(0, labelledCalls)
  /** @param {Arrow} arrow */
  const showsRate = arrow => isNear(arrow) || busiest.includes(arrow) || arrow.kind === 'http' || `${arrow.from}${arrow.to}`.includes('.')
  /** @param {RoutedArrow} routed */
  const idOf = routed => routed.arrow.id
  /** @param {RoutedArrow} routed */
  const line = ({ arrow, route, isStub }) => svg`<g class=${!highlighted ? '' : isNear(arrow) ? 'near' : 'dim'}>
    ${arrow.isRemote ? svg`<path class="pipe" d=${route.d}></path>` : nothing}
    <path class="line ${arrow.kind === 'event' ? 'event' : 'call'} ${thickness(total(arrow, 'per_second'))} ${failureOf(arrow) ? 'failing' : ''}
      ${isStub ? 'stub' : ''}" data-arrow=${arrow.id} marker-start=${isStub ? 'url(#from-gateway)' : nothing}
      marker-end="url(#to-${colourOf(arrow)})" d=${route.d}></path></g>`
  const labels = separate(all.flatMap(({ arrow, route }) => {
    const text = !highlighted || isNear(arrow) ? labelOf(arrow, showsRate(arrow), isNear(arrow)) : ''
    const place = arrow.to === highlighted ? route.first : route.last // fewer arrows meet at the end that is away from the highlighted box
    return text ? [{ ...place, text, colour: colourOf(arrow) }] : []
  }))
  return svg`<defs>${['call', 'event', 'failing'].map(colour => svg`<marker id="to-${colour}" class=${colour} viewBox="0 0 8 8" refX="7" refY="4"
      markerWidth="8" markerHeight="8" markerUnits="userSpaceOnUse" orient="auto"><path d="M0 0.5L8 4L0 7.5Z"></path></marker>`)}
      <marker id="from-gateway" refX="3" refY="3" markerWidth="6" markerHeight="6" markerUnits="userSpaceOnUse"><circle cx="3" cy="3" r="3"></circle></marker>
    </defs>${repeat(all, idOf, line)}
    ${labels.map(({ x, y, text, colour }) => svg`<text class=${colour} x=${x} y=${y - 4} text-anchor="middle">${text}</text>`)}`
}

/** @param {boolean} hasStubs */
export const legend = hasStubs => html`<p class="legend soft" aria-hidden="true">
  <svg viewBox="0 0 34 10"><path class="line call two" marker-end="url(#to-call)" d="M0 5H32"></path></svg> calls
  <svg viewBox="0 0 34 10"><path class="line event two" marker-end="url(#to-event)" d="M0 5H32"></path></svg> sends events to
  ${hasStubs ? html`<svg viewBox="0 0 34 10"><path class="line call two" marker-start="url(#from-gateway)" marker-end="url(#to-call)"
    d="M20 0L31 9"></path></svg> called by the gateway` : nothing}
  <svg viewBox="0 0 34 10"><path class="line call zero" d="M0 5H32"></path></svg> idle
  <svg viewBox="0 0 34 10"><path class="pipe" d="M0 5H34"></path><path class="line call two" d="M0 5H32"></path></svg> crosses the network
  <span><b>data</b> the module's database is on this node</span></p>`
