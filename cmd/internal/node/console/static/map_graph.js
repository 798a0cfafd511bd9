// Turns the node's picture, which has a cell for each node and module, into the graph that the map draws: one box for each module, and
// one arrow for each pair of modules and kind of traffic.
import { outsides } from './brokers.js'

/**
 * @typedef {object} Placement A module in one row of the picture.
 * @property {string} id is "ROW/MODULE"
 * @property {number} nodes counts the row's nodes that run the module
 * @property {string} where names the node, or says how many there are
 * @property {string} state is the node's state if that is down, and otherwise the module's
 * @property {boolean} hasData
 *
 * @typedef {object} Box
 * @property {string} name
 * @property {Placement[]} placements
 * @property {import('./brokers.js').Outside} [outside] is set for an outlet or an inlet
 *
 * @typedef {object} Arrow
 * @property {string} id
 * @property {string} kind is "http", "call" or "event"
 * @property {string} from
 * @property {string} to
 * @property {boolean} isRemote
 * @property {Line[]} lines has the traffic. It is empty for a declared dependency that has had none.
 *
 * @typedef {{boxes: Box[], arrows: Arrow[]}} Graph
 */

/** The name of the box from which HTTP requests come. No module has a capital letter in its name. */
export const clients = 'Clients'

/** Reports whether a state is that of a node which does not respond. @param {string} state */
export const isDown = state => state === 'silent' || state === 'lost'

/** Splits the end of a line into its row and module. A module's name has no slash, but a row's may. @param {string} end */
export function ends(end) {
  const slash = end.lastIndexOf('/')
  return [end.slice(0, slash), end.slice(slash + 1)]
}

/** @param {Picture} map @returns {Graph} */
export function graphOf(map) {
  /** @type {Box[]} */
  const boxes = [
    ...map.lines.some(line => line.kind === 'http') ? [{ name: clients, placements: [] }] : [],
    ...map.modules.map(name => ({ name, placements: placementsOf(map, name) })),
    ...outsides(map).map(outside => ({ name: ends(outside.id)[1], placements: [], outside })),
  ]
  const names = new Set(boxes.map(box => box.name))
  return { boxes, arrows: arrowsOf(map).filter(({ from, to }) => from !== to && names.has(from) && names.has(to)) }
}

/** @param {Picture} map @param {string} name @returns {Placement[]} */
export function placementsOf(map, name) {
  return map.rows.flatMap(row => row.modules.filter(module => module.name === name).map(module => ({
    id: `${row.id}/${name}`,
    nodes: module.nodes || row.nodes,
    where: module.node || (row.nodes > 1 ? `${module.nodes || row.nodes} nodes` : row.id),
    state: isDown(row.state) ? row.state : module.state,
    hasData: Boolean(module.home),
  })))
}

/** Returns the arrows sorted, so that the layout does not depend on which of them have had traffic. @param {Picture} map */
function arrowsOf(map) {
  /** @type {Map<string, Arrow>} */
  const arrows = new Map()
  /** @param {string} kind @param {string} from @param {string} to */
  function arrowFor(kind, from, to) {
    const id = `${kind} ${from} ${to}`
    const arrow = arrows.get(id) || { id, kind, from, to, isRemote: false, lines: [] }
    arrows.set(id, arrow)
    return arrow
  }
  for (const line of map.lines) {
    const arrow = arrowFor(line.kind, line.from ? ends(line.from)[1] : clients, ends(line.to)[1])
    arrow.lines.push(line)
    arrow.isRemote ||= line.place === 'remote'
  }
  for (const { kind, from, to } of map.dependencies || []) {
    const arrow = arrowFor(kind, from, to)
    if (!arrow.lines.length) arrow.isRemote = runsApart(map, from, to)
  }
  return [...arrows.values()].sort((a, b) => a.id < b.id ? -1 : 1)
}

/** Reports whether some node runs the module from without the module to. @param {Picture} map @param {string} from @param {string} to */
function runsApart(map, from, to) {
  return map.rows.some(row => {
    const [source, target] = [from, to].map(name => row.modules.find(module => module.name === name))
    return source && !isDown(row.state) && (!target || source.node !== target.node)
  })
}

/**
 * Returns a line without traffic for each declared dependency of a module that has no line yet.
 * @param {Picture} map @param {string} end the module, as "ROW/MODULE" @returns {Line[]}
 */
export function idleLines(map, end) {
  const module = ends(end)[1]
  /** @param {string} name */
  const endOf = name => name === module ? end : placementsOf(map, name)[0]?.id || `/${name}`
  return arrowsOf(map).filter(({ from, to, lines }) => !lines.length && (from === module || to === module))
    .map(({ kind, from, to, isRemote }) => ({ kind, from: endOf(from), to: endOf(to), place: isRemote ? 'remote' : 'local', per_second: 0 }))
}
