// What the page and the node say to each other.

/** program is what commands begin with. The node writes it into the page. */
export const program = document.title

/** A Refusal is an answer that is none: what went wrong, and what to do about it. */
export class Refusal extends Error {
  /** @param {{detail?: string, hint?: string, code?: string}} problem */
  constructor(problem, status) {
    super(problem.detail || `the node answered ${status}`)
    this.hint = problem.hint || ''
    this.code = problem.code || ''
    this.status = status
  }
}

// The key allows to change things. It is kept by the tab and sent as a header: a cookie would go to every port of this machine.
const place = 'holon-console-key'
const tabs = new BroadcastChannel('holon-console')
let key = sessionStorage.getItem(place) || ''
/** @type {() => void} */
let keyTurned = () => {}

function keep(text) {
  key = text
  if (key) sessionStorage.setItem(place, key)
  else sessionStorage.removeItem(place)
  keyTurned()
}

tabs.onmessage = (/** @type {MessageEvent} */ { data }) => {
  if (data.ask && key) tabs.postMessage({ key })
  if (data.key && !key) keep(data.key)
}
if (!key) tabs.postMessage({ ask: true }) // another tab may have one

export const mayChange = () => key !== ''

/** onKey calls f when the page gets a key or loses it. */
export function onKey(f) { keyTurned = f }

/**
 * enter changes the code of an address that `holon console` made for a key. The code leaves the address first, so that no history keeps it.
 * @param {string} back the fragment that takes its place
 * @returns {Promise<void> | undefined} nothing when the address has no code
 */
export function enter(back) {
  const code = new URLSearchParams(location.hash.slice(1)).get('code')
  if (!code) return undefined
  history.replaceState(null, '', back || '#/')
  return order('/console/key', { code }).then(answer => {
    keep(answer.key)
    tabs.postMessage({ key })
  })
}

/** search is the query of an address, without empty values. A list repeats its name. @param {Query} [query] */
export function search(query) {
  const q = new URLSearchParams()
  for (const [name, values] of Object.entries(query || {})) for (const value of [values].flat()) if (value) q.append(name, String(value))
  return q.size ? `?${q}` : ''
}

/** get asks the node. @param {Query} [query] */
export const get = (path, query) => ask(path + search(query), { signal: AbortSignal.timeout(30_000) })

/** desk is where any node answers for what another one knows alone. */
export const desk = (node, path) => `/nodes/${encodeURIComponent(node)}${path}`

/** gateway is the status of the node whose requests and routes are shown: one by name, this one, or else any that runs a gateway. */
export async function gateway(name) {
  const own = await get('/status')
  if (name ? name === own.node : own.gateway) return own
  const { nodes } = await get('/cluster')
  return nodes.find(n => name ? n.node === name : n.status?.gateway)?.status || own
}

/** order has the node do something. @param {object} [what] */
export function order(path, what) {
  return ask(path, { method: 'POST', body: JSON.stringify(what || {}) })
}

/**
 * parse reads JSON from the node. It spells out the characters that control the direction of text, such as U+202E, because a client could
 * use them to make a text read differently.
 */
const parse = text => JSON.parse(JSON.stringify(JSON.parse(text)).replace(/\p{Bidi_Control}/gu,
  c => `[U+${c.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}]`))

/** @param {RequestInit} how */
async function ask(path, how) {
  const headers = { Accept: 'application/json', ...key && { Authorization: `Bearer ${key}` } }
  const answer = await fetch(path, { ...how, headers }).catch(() => {
    throw new Refusal({ detail: 'the node does not answer', hint: `it may have stopped: ask another node with ${program} members` }, 0)
  })
  if (answer.ok) return answer.text().then(parse)
  if (answer.status === 401 && key && how.method) keep('') // the process that gave it has ended
  throw new Refusal(await answer.text().then(parse).catch(() => ({})), answer.status)
}

/**
 * feed calls show with every picture, and only while somebody can see it. lost is called when nothing new comes; it comes again by itself.
 * @param {(picture: any) => void} show @param {(fault?: Refusal) => void} lost
 * @returns {() => void} what ends it
 */
export function feed(path, show, lost) {
  /** @type {EventSource | undefined} */
  let source
  let timer = 0
  let ends = 0
  // The node feeds a few pages at once. The next one asks by itself, and after a minute for the feed again.
  const poll = async left => {
    const before = ends
    await get(path).then(show, lost)
    if (ends === before) timer = setTimeout(left ? poll : turn, 5000, left - 1)
  }
  const end = () => {
    ends++
    clearTimeout(timer)
    source?.close()
    source = undefined
  }
  const turn = () => {
    end()
    if (document.hidden) return
    const opened = source = new EventSource(`${path}/feed`)
    opened.addEventListener('map', e => show(parse(e.data)))
    opened.addEventListener('error', () => {
      if (opened !== source) return
      if (opened.readyState !== EventSource.CLOSED) return lost()
      end()
      poll(12)
    })
  }
  document.addEventListener('visibilitychange', turn)
  turn()
  return () => {
    document.removeEventListener('visibilitychange', turn)
    end()
  }
}
