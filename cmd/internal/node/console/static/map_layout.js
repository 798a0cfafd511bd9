// Where the boxes and arrows of the map go. The library dagre sorts the boxes into layers, so that callers come before the modules that
// they call, and finds an order with few crossings. This file fits the layers into the window, and draws curves along dagre's routes.
import { Graph, layout } from './vendor/dagre/dagre.esm.js'

/**
 * @typedef {{width: number, height: number}} Size
 * @typedef {{x: number, y: number}} Point
 * @typedef {{id: string, kind: string, from: string, to: string}} Link
 * @typedef {Link & {isReversed: boolean}} AlignedLink
 * @typedef {Size & {snugWidth: number}} Room is the space for the map. Within snugWidth, the details fit beside it.
 * @typedef {{d: string, first: Point, last: Point}} Route d is an SVG path. first and last are places for a label, near either end.
 * @typedef {Size & {corners: Map<string, Point>, routes: Map<string, Route>}} Layout corners are the top left ones.
 *
 * A layout is computed in coordinates that suit both directions: calls go along, and the boxes of one layer stand side by side across.
 * @typedef {{along: number, across: number}} Spot
 * @typedef {{layer: number, across: number, length: number, breadth: number}} Slot is the place of a box, with its centre across.
 *   An arrow that crosses a layer has a slot without a size there.
 * @typedef {{id: string, isReversed: boolean, source: Slot, target: Slot, passes: Slot[]}} Track is the way of a link from its earlier
 *   layer to its later one.
 * @typedef {{start: number, length: number}} Layer
 */

/** The space between two layers is at least min. It shrinks to snug if the details then fit beside the map. */
const layerGaps = { min: 36, snug: 52, max: 104 }
/** The usual and the smallest space between two boxes of a layer, which leaves room for a badge, and between two arrows. */
const boxGaps = { usual: 30, min: 15 }
const trackGaps = { usual: 12, min: 4 }
/** margin leaves room for badges and short arrows around the outermost boxes. */
const margin = 16
const maxPortGap = 10
/** An arrow runs straight for this long outside a layer, so that its head points at the box. */
const headLength = 6

/**
 * Lays out the boxes from left to right, or from top to bottom if only that fits. The same arguments always give the same layout.
 * @param {Map<string, Size>} sizes @param {Link[]} links @param {Room} room @returns {Layout}
 */
export function arrange(sizes, links, room) {
  const aligned = alignEventsWithCalls(sizes, links)
  const horizontal = arrangeInDirection(sizes, aligned, room, false)
  if (horizontal.width <= room.width) return horizontal
  const vertical = arrangeInDirection(sizes, aligned, room, true)
  return vertical.width < horizontal.width ? vertical : horizontal
}

/** @param {Map<string, Size>} sizes @param {AlignedLink[]} links @param {Room} room @param {boolean} isVertical @returns {Layout} */
function arrangeInDirection(sizes, links, room, isVertical) {
  const { slots, tracks } = findSlots(sizes, links, isVertical)
  const breadth = squeeze([...slots.values(), ...tracks.flatMap(track => track.passes)], isVertical ? room.width : room.height)
  const { layers, length } = spaceLayers([...slots.values()], isVertical ? [] : [room.snugWidth, room.width])
  /** @param {Spot} spot */
  const toPoint = ({ along, across }) => isVertical ? { x: across, y: along } : { x: along, y: across }
  /** @param {Slot} slot */
  const cornerOf = slot => toPoint({ along: startOf(slot, layers), across: Math.round(slot.across - slot.breadth / 2) })
  const { x: width, y: height } = toPoint({ along: length, across: breadth })
  return {
    width, height,
    corners: new Map([...slots].map(([name, slot]) => [name, cornerOf(slot)])),
    routes: new Map(tracks.map(track => [track.id, routeThrough(spotsOf(track, tracks, layers).map(toPoint), isVertical)])),
  }
}

/**
 * Runs dagre, whose x is across and whose y is along.
 * @param {Map<string, Size>} sizes @param {Link[]} links @param {boolean} isVertical
 * @returns {any} dagre's graph
 */
function runDagre(sizes, links, isVertical) {
  const graph = /** @type {any} */ (new Graph({ multigraph: true }))
  graph.setGraph({ nodesep: boxGaps.usual, edgesep: trackGaps.usual })
  for (const [name, { width, height }] of sizes) graph.setNode(name, isVertical ? { width, height } : { width: height, height: width })
  for (const { id, kind, from, to } of links) graph.setEdge(from, to, { weight: kind === 'event' ? 1 : 2 }, id)
  layout(graph)
  return graph
}

/**
 * Reverses the events that go against the calls, as in a cycle. Otherwise dagre might reverse a call, or add layers for the event.
 * @param {Map<string, Size>} sizes @param {Link[]} links @returns {AlignedLink[]}
 */
function alignEventsWithCalls(sizes, links) {
  const calls = runDagre(sizes, links.filter(link => link.kind !== 'event'), true)
  /** @param {Link} link */
  const goesBack = ({ from, to }) => calls.nodeEdges(to).length > 0 && calls.node(from).y > calls.node(to).y
  return links.map(link => link.kind === 'event' && goesBack(link)
    ? { ...link, from: link.to, to: link.from, isReversed: true } : { ...link, isReversed: false })
}

/** @param {Map<string, Size>} sizes @param {AlignedLink[]} links @param {boolean} isVertical */
function findSlots(sizes, links, isVertical) {
  const graph = runDagre(sizes, links, isVertical)
  const layerCentres = [...new Set([...sizes.keys()].map(name => graph.node(name).y))].sort((a, b) => a - b)
  /** @type {Map<string, Slot>} */
  const slots = new Map([...sizes.keys()].map(name => {
    const { x, y, width, height } = graph.node(name)
    return [name, { layer: layerCentres.indexOf(y), across: x, length: height, breadth: width }]
  }))
  const tracks = links.map(({ id, from, to, isReversed }) => {
    const [source, target] = /** @type {Slot[]} */ ([slots.get(from), slots.get(to)]).sort((a, b) => a.layer - b.layer)
    /** @type {Point[]} */
    const points = graph.edge(from, to, id).points
    const passes = layerCentres.slice(source.layer + 1, target.layer).map((y, i) => (
      { layer: source.layer + 1 + i, across: points.find(point => point.y === y)?.x ?? source.across, length: 0, breadth: 0 }))
    const isReversedByDagre = source !== slots.get(from)
    return { id, isReversed: isReversed !== isReversedByDagre, source, target, passes }
  })
  return { slots, tracks }
}

/**
 * Moves the slots of each layer closer together, in their order, until they fit maxBreadth or have their smallest gaps. Dagre has no such
 * limit, and leaves much space empty. Returns the breadth that they take.
 * @param {Slot[]} slots @param {number} maxBreadth
 */
function squeeze(slots, maxBreadth) {
  /** Returns a slot's breadth with its share of the gaps. @param {Slot} slot */
  const spaceOf = slot => slot.breadth ? slot.breadth + boxGaps.min : trackGaps.min
  const layers = [...new Set(slots.map(slot => slot.layer))].map(layer => slots.filter(slot => slot.layer === layer))
  const fullest = Math.max(...layers.map(layer => layer.reduce((sum, slot) => sum + spaceOf(slot), 0)))
  const first = Math.min(...slots.map(slot => slot.across - spaceOf(slot) / 2))
  const natural = Math.max(...slots.map(slot => slot.across + spaceOf(slot) / 2)) - first
  const breadth = Math.max(fullest, Math.min(natural, maxBreadth - margin))
  for (const layer of layers) {
    layer.sort((a, b) => a.across - b.across)
    let edge = margin / 2
    for (const slot of layer) {
      slot.across = Math.max(margin / 2 + (slot.across - first) * breadth / natural, edge + spaceOf(slot) / 2)
      edge = slot.across + spaceOf(slot) / 2
    }
    edge = margin / 2 + breadth
    for (const slot of layer.reverse()) {
      slot.across = Math.min(slot.across, edge - spaceOf(slot) / 2)
      edge = slot.across - spaceOf(slot) / 2
    }
  }
  return Math.floor(breadth) + margin
}

/** @param {Slot[]} slots @param {number[]} limits the preferred and the largest length, or none */
function spaceLayers(slots, limits) {
  /** @type {number[]} */
  const lengths = []
  for (const { layer, length } of slots) lengths[layer] = Math.max(lengths[layer] || 0, length)
  const taken = lengths.reduce((sum, length) => sum + length, 2 * margin)
  const [preferred = layerGaps.snug, largest] = limits.map(limit => Math.floor((limit - taken) / Math.max(1, lengths.length - 1)))
  const gap = Math.min(layerGaps.max, preferred >= layerGaps.snug ? preferred : Math.max(layerGaps.min, largest))
  /** @type {Layer[]} */
  const layers = []
  let start = margin
  for (const length of lengths) {
    layers.push({ start, length })
    start += length + gap
  }
  return { layers, length: start - gap + margin }
}

/** Returns where a box begins, which is centred in its layer. @param {Slot} slot @param {Layer[]} layers */
const startOf = (slot, layers) => layers[slot.layer].start + Math.round((layers[slot.layer].length - slot.length) / 2)

/**
 * Returns where a track meets the box at one of its ends. The tracks share that side in the order of their other ends, so they do not cross.
 * @param {Track} track @param {Track[]} tracks @param {'source' | 'target'} end
 */
function portOf(track, tracks, end) {
  /** @param {Track} other */
  const heading = other => end === 'source' ? other.passes[0] || other.target : other.passes.at(-1) || other.source
  const slot = track[end]
  const sharing = tracks.filter(other => other[end] === slot).sort((a, b) => heading(a).across - heading(b).across)
  const gap = Math.min(maxPortGap, (slot.breadth - 4) / sharing.length)
  return slot.across + (sharing.indexOf(track) - (sharing.length - 1) / 2) * gap
}

/**
 * Returns two spots for each layer that a track touches, in the link's direction. A track runs straight within a layer, and bends only
 * between layers, so it crosses no box.
 * @param {Track} track @param {Track[]} tracks @param {Layer[]} layers @returns {Spot[]}
 */
function spotsOf(track, tracks, layers) {
  const { source, target } = track
  const places = [portOf(track, tracks, 'source'), ...track.passes.map(pass => pass.across), portOf(track, tracks, 'target')]
  const spots = places.flatMap((across, i) => {
    const { start, length } = layers[source.layer + i]
    return [{ along: start - headLength, across }, { along: start + length + headLength, across }]
  })
  spots[0].along = startOf(source, layers) + source.length
  spots[spots.length - 1].along = startOf(target, layers)
  return track.isReversed ? spots.reverse() : spots
}

/** @param {Point[]} points pairs, each of which is joined by a straight line @param {boolean} isVertical @returns {Route} */
function routeThrough(points, isVertical) {
  /** @param {Point} point */
  const text = ({ x, y }) => `${x.toFixed(1)} ${y.toFixed(1)}`
  /** @param {Point} a @param {Point} b */
  const between = (a, b) => ({ x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 })
  const commands = points.map((point, i) => {
    if (i === 0) return `M${text(point)}`
    if (i % 2 === 1) return `L${text(point)}`
    const middle = between(points[i - 1], point)
    const controls = [points[i - 1], point].map(({ x, y }) => isVertical ? { x, y: middle.y } : { x: middle.x, y })
    return `C${[...controls, point].map(text).join(' ')}`
  })
  return { d: commands.join(''), first: between(points[1], points[2]), last: between(points[points.length - 3], points[points.length - 2]) }
}

/** Returns a short arrow that points at a box's corner, where no other arrow ends. @param {Point} corner @returns {Route} */
export function stubTo({ x, y }) {
  const label = { x: x - 28, y }
  return { d: `M${x - 10} ${y - 8}L${x + 1} ${y + 1}`, first: label, last: label }
}
