// Addresses, the title, and which page is shown.
import { enter, get, onKey, program } from './node.js'
import { address, html, refusal, render } from './parts.js'

/**
 * A page has a view, which is drawn anew whenever it calls again; undefined leaves what is there until the answers have come. One that has a
 * turn takes another query without being opened anew.
 * @typedef {{view: () => unknown, drawn?: () => void, turn?: (query: URLSearchParams) => void, close: () => void}} Page
 */
/** @type {Record<string, string>} */
const pages = {
  '': 'map', requests: 'requests', meter: 'meter', events: 'events', schedules: 'schedules', routes: 'routes', try: 'try', modules: 'modules',
  services: 'services', nodes: 'nodes', search: 'search', flows: 'flows',
}

const element = id => /** @type {HTMLElement} */ (document.getElementById(id))
const main = element('main')
/** @type {Page | undefined} */
let page
let shown = 'none' // the name of the page
let last = location.hash.includes('code=') ? '' : location.hash
let drawing = 0

/** again draws the page in the next frame, however often it is called until then. */
function again() {
  drawing ||= requestAnimationFrame(draw)
}

function draw() {
  drawing = 0
  const view = page?.view()
  main.setAttribute('aria-busy', String(view === undefined))
  if (view === undefined) return
  render(view, main)
  page?.drawn?.()
}

/** named puts the node's name on the tab and on the page. */
function named(name) {
  if (element('node').textContent !== name) element('node').textContent = name
  const title = [...document.querySelectorAll('header nav a')].find(a => a.hasAttribute('aria-current'))?.textContent
  document.title = `${name} · ${title || 'Search'}` // the only page that the navigation does not list
}

async function turn() {
  const entered = enter(last)
  entered?.then(() => say(html`You can change things from here now.`), fault => say(refusal(fault)))
  last = location.hash
  const [name, query] = location.hash.replace(/^#\/?/, '').split('?')
  if (!Object.hasOwn(pages, name)) return location.replace('#/')
  const params = new URLSearchParams(query)
  for (const a of document.querySelectorAll('header nav a')) {
    if (a.getAttribute('href') === `#/${name}`) a.setAttribute('aria-current', 'page')
    else a.removeAttribute('aria-current')
  }
  const module = await import(`./${pages[name]}.js`)
  if (last !== location.hash) return // somebody was quicker
  const moved = name !== shown
  if (!moved && page?.turn) return page.turn(params)
  page?.close()
  shown = name
  page = module.open(params, again, named)
  draw()
  if (moved) scrollTo(0, 0)
  if (name && element('node').textContent === program) get('/livez').then(l => named(l.node), () => {})
  else named(element('node').textContent || '')
}

/** say shows a line above the page until it is closed. */
function say(text) {
  const close = () => render(undefined, element('notice'))
  render(text && html`<div class="notice"><div>${text}</div><button type="button" class="quiet" @click=${close}>Close</button></div>`, element('notice'))
}

element('find').addEventListener('submit', e => {
  e.preventDefault()
  const field = /** @type {HTMLInputElement} */ (element('find').querySelector('input'))
  const what = field.value.trim()
  if (!what) return
  field.value = ''
  location.hash = /^[0-9a-f]{32}$/.test(what) ? address('requests', { trace_id: what })
    : /^[0-9a-f]{8}-[0-9a-f-]{27}$/.test(what) ? address('events', { id: what }) : address('search', { text: what })
})

// The fragment names the page, so this link must not change it.
element('skip').addEventListener('click', e => {
  e.preventDefault()
  main.focus()
})

onKey(again)
addEventListener('hashchange', turn)
turn()
