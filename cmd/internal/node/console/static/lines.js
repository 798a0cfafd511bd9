// Where the lines of the map go. Pure: rectangles in, paths out.

/**
 * @typedef {{left: number, right: number, top: number, bottom: number, row: number, column: number}} Box
 * @typedef {{d: string, x: number, y: number, anchor: string}} Path
 */

const round = 8

/** corners draws a path through points with round corners. @param {number[][]} points */
export function corners(points) {
  const kept = points.filter((p, i) => i === 0 || p[0] !== points[i - 1][0] || p[1] !== points[i - 1][1])
  let d = `M${kept[0].join(' ')}`
  for (let i = 1; i < kept.length; i++) {
    const [x, y] = kept[i]
    const next = kept[i + 1]
    if (!next) {
      d += `L${x} ${y}`
      break
    }
    const [px, py] = kept[i - 1]
    const before = Math.hypot(x - px, y - py)
    const after = Math.hypot(next[0] - x, next[1] - y)
    const r = Math.min(round, before / 2, after / 2)
    d += `L${x - (x - px) / before * r} ${y - (y - py) / before * r}Q${x} ${y} ${x + (next[0] - x) / after * r} ${y + (next[1] - y) / after * r}`
  }
  return d
}

/**
 * path leads from one box to another: out at the side where the target lies, along the gap between two columns, and in at the side it
 * comes from. It never crosses a box. Calls run in the upper half, events in the lower one, and each way back has a place of its own.
 * @param {Box} from @param {Box} to @param {string} kind
 * @returns {Path} with the place of its label, and whether that ends there or has its middle there
 */
export function path(from, to, kind) {
  const event = kind === 'event'
  const ahead = to.column >= from.column
  const port = (/** @type {Box} */ b) => (b.top + b.bottom) / 2 + (kind === 'http' ? 0 : event ? ahead ? 8 : 16 : ahead ? -8 : -16)
  const [out, into] = ahead ? [from.right, to.column === from.column ? to.right : to.left] : [from.left, to.right]
  const [y1, y2] = [port(from), port(to)]
  const steps = Math.abs(to.column - from.column)
  if (from.row === to.row && steps === 1) {
    return { d: corners([[out, y1], [into, y2]]), x: (out + into) / 2, y: event ? y2 + 13 : y2 - 5, anchor: 'middle' }
  }
  // Lines of several rows run side by side in the gap, and ways back at its far side.
  const first = ahead ? out + 8 + (from.row + 3) % 3 * 14 + (event ? 7 : 0) : out - 9
  if (steps < 2) {
    return { d: corners([[out, y1], [first, y1], [first, y2], [into, y2]]), x: ahead ? into - 9 : into + 9, y: event ? y2 + 13 : y2 - 5, anchor: ahead ? 'end' : 'start' }
  }
  // Past the columns between: above the target's row for a call, below it for an event.
  const lane = event ? to.bottom + 7 + from.column % 3 * 3 : to.top - 7 - from.column % 3 * 3
  const last = into + (ahead ? -14 : 14)
  return { d: corners([[out, y1], [first, y1], [first, lane], [last, lane], [last, y2], [into, y2]]), x: (first + last) / 2, y: event ? lane + 12 : lane - 4, anchor: 'middle' }
}

/** step is how thick a line is: idle, less than one a second, less than a hundred, more. */
export const step = perSecond => perSecond <= 0 ? 0 : perSecond < 1 ? 1 : perSecond < 100 ? 2 : 3

/** ends splits an end of a line: the module's name has no slash, a row's may. */
export function ends(end) {
  const slash = end.lastIndexOf('/')
  return [end.slice(0, slash), end.slice(slash + 1)]
}
