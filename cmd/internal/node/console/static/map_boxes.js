// The boxes of the map, and the list of nodes below it.
import { clients, ends, isDown, placementsOf } from './map_graph.js'
import { stuckWorkOf, workBadge } from './map_work.js'
import { address, age, html, nothing, rate, repeat } from './parts.js'

/**
 * @typedef {import('./map_graph.js').Box} Box
 * @typedef {import('./map_graph.js').Graph} Graph
 * @typedef {import('./map_graph.js').Placement} Placement
 */

const maxReadyPlacements = 2
const maxNodeNameLength = 14

/**
 * @param {Picture} map @param {Graph} graph
 * @param {string} chosen the placement whose details are open @param {string} highlighted the name of a box, or an empty string
 */
export function drawBoxes(map, graph, chosen, highlighted) {
  const near = new Set(graph.arrows.flatMap(({ from, to }) => from === highlighted ? [to] : to === highlighted ? [from] : []))
  /** @param {Box} box */
  function draw(box) {
    const work = stuckWorkOf(map, box.name)
    const emphasis = !highlighted ? '' : box.name === highlighted ? 'highlighted' : near.has(box.name) ? 'near' : 'far'
    const runsNowhere = box.name !== clients && !box.outside && box.placements.every(({ state }) => isDown(state))
    const id = box.outside?.id || box.placements[0]?.id || `/${box.name}`
    return html`<li class="box ${moodOf(box, runsNowhere, work.length > 0)} ${emphasis}" data-box=${box.name}>
      <strong>${box.outside?.name || box.name}</strong>
      ${box.name === clients ? nothing : chips(box, chosen)}
      <span class="badges">${runsNowhere ? html`<span class="badge nowhere">runs nowhere</span>` : nothing}${workBadge(work, address('', { at: id }))}</span>
      <small class="relations">${relationsOf(graph, box.name)}</small>
    </li>`
  }
  return html`<ul class="boxes" aria-label="Modules">${repeat(graph.boxes, (/** @type {Box} */ box) => box.name, draw)}</ul>`
}

/** Returns the class that colours a box. @param {Box} box @param {boolean} runsNowhere @param {boolean} hasStuckWork */
function moodOf({ name, outside, placements }, runsNowhere, hasStuckWork) {
  if (name === clients) return 'clients'
  if (runsNowhere) return 'down'
  const states = outside ? [outside.mood] : placements.map(({ state }) => state)
  const mood = hasStuckWork || states.includes('failing') ? 'troubled' : states.every(state => state === 'ready') ? '' : 'unsteady'
  return outside ? `outside ${mood}` : mood
}

/** Joins the ready placements of a module that has many, so that its box stays low. @param {Placement[]} placements */
function fold(placements) {
  const ready = placements.filter(({ state }) => state === 'ready')
  if (ready.length <= maxReadyPlacements) return placements
  const nodes = ready.reduce((sum, placement) => sum + placement.nodes, 0)
  return [{ ...ready[0], nodes, where: `${nodes} nodes`, hasData: false }, ...placements.filter(placement => !ready.includes(placement))]
}

/** Cuts the middle out of a node's long name. The names of replicas often differ only at the end. @param {string} name */
const shorten = name => name.length > maxNodeNameLength ? `${name.slice(0, 6)}…${name.slice(-5)}` : name

/** Returns the links that open a box's details: one for each place where the module runs. @param {Box} box @param {string} chosen */
function chips({ name, outside, placements }, chosen) {
  /** @param {string} id @param {string} state @param {string} title @param {unknown} text */
  const chip = (id, state, title, text) => html`<a class="chip ${state}" data-chip=${id} title=${title || nothing}
    aria-current=${id === chosen ? 'true' : nothing} href=${address('', id === chosen ? {} : { at: id })}><span class="away">${name} </span>${text}</a>`
  if (outside) return chip(outside.id, outside.mood, outside.place, html`${outside.what}<br>${outside.state}`)
  if (!placements.length) return chip(`/${name}`, 'lost', '', 'on no node')
  const title = `on ${placements.map(({ where }) => where).join(', ')}`
  return fold(placements).map(({ id, where, state, hasData }) =>
    chip(id, state, title, html`on <bdi>${shorten(where)}</bdi>${state !== 'ready' ? ` · ${state}` : hasData ? ' · data' : ''}`))
}

/** Returns links to the details of a module on its other nodes. @param {Picture} map @param {string} chosen */
export function otherPlacements(map, chosen) {
  const others = placementsOf(map, ends(chosen)[1]).filter(({ id }) => id !== chosen)
  if (!others.length) return nothing
  return html`<p>Also on ${others.map(({ id, where }, i) => html`${i ? ', ' : ''}<a href=${address('', { at: id })}><bdi>${where}</bdi></a>`)}</p>`
}

/** Says in words where a box's arrows lead, for screen readers and narrow screens. @param {Graph} graph @param {string} name */
function relationsOf(graph, name) {
  return [['http', 'call'], ['call', 'calls'], ['event', 'sends events to']].flatMap(([kind, verb]) => {
    const targets = graph.arrows.filter(arrow => arrow.kind === kind && arrow.from === name).map(arrow => arrow.to)
    return targets.length ? [`${verb} ${targets.join(', ')}`] : []
  }).join('; ')
}

/** @param {Row} row */
function stateOf({ state, since }) {
  if (since && state === 'silent') return `silent for ${age(since)}`
  return since && state === 'lost' ? `lost ${age(since)} ago` : state
}

/** @param {Picture} map */
export function drawNodes(map) {
  /** @param {Row} row */
  function draw(row) {
    const requests = map.lines.find(line => line.kind === 'http' && line.to === `${row.id}/gateway`)
    const name = html`<bdi>${row.id}</bdi>`
    const facts = [row.nodes > 1 && `${row.nodes} nodes`, stateOf(row), !row.modules.length && 'no modules', row.why]
    return html`<li class=${row.state}>
      <span class="state ${isDown(row.state) ? 'failing' : row.state}">${row.nodes === 1 ? html`<a href=${address('nodes', { node: row.id })}>${name}</a>` : name}</span>
      <small class="soft">${facts.filter(Boolean).join(', ')}${requests ? `, ${rate(requests.per_second)} from clients` : ''}</small>
      ${requests?.failed_per_second ? html`<small class="failing">${rate(requests.failed_per_second)} failed</small>` : nothing}</li>`
  }
  return html`<ul class="nodes" aria-label="Nodes">${repeat(map.rows, (/** @type {Row} */ row) => row.id, draw)}</ul>`
}
