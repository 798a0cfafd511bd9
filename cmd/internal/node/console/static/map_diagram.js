// The map's diagram in the page. The browser first gives the boxes the size of their text. They are then measured, and moved to their places.
import { drawArrows, legend } from './map_arrows.js'
import { drawBoxes, drawNodes } from './map_boxes.js'
import { ends, graphOf } from './map_graph.js'
import { arrange, stubTo } from './map_layout.js'
import { html, render } from './parts.js'

/**
 * @typedef {import('./map_graph.js').Arrow} Arrow
 * @typedef {import('./map_layout.js').Room} Room
 */

/** A gateway that calls more modules than this gets short arrows at those modules. Whole arrows would hide the calls between modules. */
const maxGatewayArrows = 10
/** A diagram that is too wide in both directions shrinks, but stays legible. Beyond that, it scrolls. */
const minScale = 0.75
/** The space that the details need beside the diagram, and that the page needs above and below it. */
const detailsWidth = 318
const surroundingHeight = 210
/** In a lower window, the page scrolls. */
const minHeight = 480

/** @param {Arrow[]} arrows */
function findStubs(arrows) {
  const fromGateway = arrows.filter(({ kind, from }) => kind === 'call' && from === 'gateway')
  return new Set(fromGateway.length > maxGatewayArrows ? fromGateway : [])
}

/** @param {HTMLElement} sheet @returns {Room} */
function roomWithin(sheet) {
  const { paddingLeft, borderLeftWidth } = getComputedStyle(sheet)
  const width = (sheet.parentElement?.clientWidth || 0) - 2 * (parseFloat(paddingLeft) + parseFloat(borderLeftWidth))
  return { width, snugWidth: width - detailsWidth, height: Math.max(minHeight, innerHeight - surroundingHeight) }
}

/** @param {() => void} redraw */
export function newDiagram(redraw) {
  /** @type {import('./map_graph.js').Graph} */
  let graph = { boxes: [], arrows: [] }
  let hovered = ''
  let highlighted = ''
  /** The layout is computed anew only when its input changes. @type {{input: string, layout: import('./map_layout.js').Layout} | undefined} */
  let latest
  const pageSize = new ResizeObserver(redraw) // a scroll bar takes width without a resize event
  pageSize.observe(document.body)
  addEventListener('resize', redraw)

  /** @param {Event} event */
  function follow(event) {
    const isLeaving = event.type === 'pointerleave' || event.type === 'focusout'
    const box = isLeaving ? null : /** @type {Element} */ (event.target).closest('[data-box]')
    const name = box?.getAttribute('data-box') || ''
    if (name === hovered) return
    hovered = name
    redraw()
  }

  /** @param {Picture} map @param {string} chosen the placement whose details are open, or an empty string */
  function view(map, chosen) {
    graph = graphOf(map)
    highlighted = [hovered, ends(chosen)[1]].find(name => graph.boxes.some(box => box.name === name)) || ''
    return html`<section class="sheet map" aria-label="Nodes and modules">
      <div class="diagram" @pointerover=${follow} @pointerleave=${follow} @focusin=${follow} @focusout=${follow}>
        ${drawBoxes(map, graph, chosen, highlighted)}<svg class="lines" aria-hidden="true"></svg>
      </div>
      ${drawNodes(map)}
      ${legend(findStubs(graph.arrows).size > 0)}
    </section>`
  }

  /** Places the boxes, and draws the arrows. Call it after the view was rendered. */
  function place() {
    const diagram = document.querySelector('.diagram')
    const lines = diagram?.querySelector('svg')
    if (!(diagram instanceof HTMLElement) || !diagram.parentElement || !lines?.checkVisibility()) return // a narrow screen has a list
    const elements = /** @type {HTMLElement[]} */ ([...diagram.querySelectorAll('[data-box]')])
    const sizes = new Map(elements.map(box => [box.dataset.box || '', { width: box.offsetWidth, height: box.offsetHeight }]))
    const stubs = findStubs(graph.arrows)
    const links = graph.arrows.filter(arrow => !stubs.has(arrow))
    const room = roomWithin(diagram.parentElement)
    const input = JSON.stringify([[...sizes], links.map(link => link.id), room])
    if (latest?.input !== input) latest = { input, layout: arrange(sizes, links, room) }
    const { width, height, corners, routes } = latest.layout
    const scale = Math.max(minScale, Math.min(1, room.width / width))
    diagram.style.setProperty('--width', `${width}px`)
    diagram.style.setProperty('--height', `${height}px`)
    diagram.style.setProperty('--scale', String(scale))
    for (const box of elements) {
      const corner = corners.get(box.dataset.box || '')
      box.style.setProperty('--x', `${corner?.x}px`)
      box.style.setProperty('--y', `${corner?.y}px`)
    }
    const routed = graph.arrows.flatMap(arrow => {
      const corner = corners.get(arrow.to)
      return corner ? [{ arrow, route: routes.get(arrow.id) || stubTo(corner), isStub: stubs.has(arrow) }] : []
    })
    render(drawArrows(routed, highlighted), lines)
  }

  function close() {
    pageSize.disconnect()
    removeEventListener('resize', redraw)
  }

  return { view, place, close }
}
