// The Map page: how the cluster is doing, the diagram of its modules (map_diagram.js), and the traffic or the chosen module beside it.
import { feed, get } from './node.js'
import { address, age, columns, command, empty, html, many, nothing, number, rate, refusal, span, withCommand } from './parts.js'
import { outsideDetails, outsides } from './brokers.js'
import { placeChanges } from './commands.js'
import { afterFailure, incidentList, recentFailure } from './incidents.js'
import { otherPlacements } from './map_boxes.js'
import { newDiagram } from './map_diagram.js'
import { ends, idleLines } from './map_graph.js'
import { stuckWorkOf, workLinks } from './map_work.js'

/**
 * @typedef {{at: number, requests: number, failed: number}} Beat
 */

const silent = ['silent', 'lost']
const beats = 120
/** isOutside reports whether the end of a line is an outlet or an inlet. No module has a dot in its name. */
const isOutside = end => ends(end)[1].includes('.')

/** @param {URLSearchParams} query @param {(name: string) => void} named */
export function open(query, again, named) {
  /** @type {Picture | undefined} */
  let map
  let quiet = 0 // since when nothing new comes
  let version = ''
  let shape = '' // what runs where
  let ticking = 0
  const diagram = newDiagram(again)
  /** @type {Beat[]} */
  const past = []
  let chosen = query.get('at') || ''
  /** @type {{module?: string, candidates?: any[], why?: string[], fault?: any}} */
  let more = {}

  const show = (/** @type {Picture} */ next) => {
    quiet = 0
    version ||= next.version
    const now = JSON.stringify([next.modules, next.rows])
    if (now !== shape) {
      shape = now
      look()
    }
    const http = next.lines.filter(l => l.kind === 'http')
    past.push({ at: Date.now(), requests: sum(http, 'per_second'), failed: sum(http, 'failed_per_second') })
    if (past.length > beats) past.shift()
    map = next
    named(next.asked)
    again()
  }
  let fault
  const stop = feed('/pulse', show, why => {
    quiet ||= Date.now()
    fault = why
    again()
  })

  /** look asks for what the feed does not say of the chosen module. */
  function look() {
    const [row, module] = ends(chosen)
    if (!chosen || isOutside(chosen)) return
    const found = more // another module may be chosen before the answers come
    get('/candidates', { module }).then(l => { found.candidates = l.candidates }, fault => { found.fault = fault }).then(again)
    get('/cluster').then(l => {
      const status = l.nodes.find(n => n.node === row)?.status
      found.why = status?.modules.find(m => m.name === module)?.why
    }, () => {}).then(again)
  }

  function drawn() {
    diagram.place()
    clearTimeout(ticking)
    const aging = quiet || recentFailure(map?.incidents) || map?.rows.some(r => silent.includes(r.state))
    if (aging && !document.hidden) ticking = setTimeout(again, 1000)
  }

  function view() {
    if (!map) return fault ? refusal(fault) : quiet ? empty('The node does not answer.', 'The map comes back by itself.') : undefined
    const picture = map
    return html`<h1 class="away">Map</h1>
      ${verdict(picture, quiet, past)}
      ${picture.version !== version ? html`<p class="notice">The node runs another release now. <button type="button" @click=${() => location.reload()}>Load its page</button></p>` : nothing}
      <div class="beside">
        ${diagram.view(picture, chosen)}
        <aside>${chosen ? details(picture, chosen, more) : traffic(picture)}</aside>
      </div>
      ${incidentList(picture.incidents)}`
  }

  look()
  placeChanges.addEventListener('change', again)
  return {
    view, drawn,
    turn(/** @type {URLSearchParams} */ next) {
      chosen = next.get('at') || ''
      more = {}
      if (chosen) document.querySelector('aside')?.scrollIntoView({ block: 'nearest' }) // a wide map has it below
      look()
      again()
    },
    close() {
      stop()
      placeChanges.removeEventListener('change', again)
      diagram.close()
      clearTimeout(ticking)
    },
  }
}

/** @param {Line[]} lines @param {'per_second' | 'failed_per_second'} what */
const sum = (lines, what) => lines.reduce((n, l) => n + (l[what] || 0), 0)

/** verdict says in a sentence how it all is. @param {Picture} map @param {Beat[]} past */
function verdict(map, quiet, past) {
  const now = past[past.length - 1]
  const nodes = map.rows.reduce((n, r) => n + (silent.includes(r.state) ? 0 : r.nodes), 0)
  const troubles = map.troubles || []
  const failure = recentFailure(map.incidents)
  return html`<div class="verdict ${quiet || troubles.length ? 'bad' : 'well'}">
    <div role="status">
      ${quiet ? html`<p><strong>Node <bdi>${map.asked}</bdi> does not answer.</strong> <span aria-live="off">This is how it was ${age(new Date(quiet).toISOString())} ago.</span></p>`
    : troubles.length ? nothing : failure ? afterFailure(failure) : html`<p><strong>All is well.</strong></p>`}
      ${troubles.map(t => html`<p><strong>${withCommand(t.text)}${t.since ? html` <span class="soft" aria-live="off">for ${age(t.since)}</span>` : nothing}</strong>
        ${t.command ? command(t.command) : nothing}${t.command?.includes(' schedules ') ? html`<a href="#/schedules">Schedules</a>` : nothing}
        ${t.command?.includes(' flows ls ') ? html`<a href=${address('flows', { status: t.command.split(' ').pop() })}>Flows</a>` : nothing}</p>`)}
      ${map.moves?.map(m => html`<p class="waiting">${m}</p>`)}
    </div>
    <div class="figures"><dl class="figures">
      <div><dt>${nodes === 1 ? 'node' : 'nodes'}</dt><dd>${nodes}</dd></div>
      <div><dt>requests a second</dt><dd>${number(now.requests)}</dd></div>
      <div class=${now.failed ? 'failing' : ''}><dt>failed a second</dt><dd>${number(now.failed)}</dd></div>
    </dl>${sparkline(past)}</div>
  </div>`
}

/** sparkline draws the requests of the last two minutes. @param {Beat[]} past */
function sparkline(past) {
  const most = Math.max(1, ...past.map(p => p.requests))
  const end = past[past.length - 1].at
  const points = past.filter(p => end - p.at < beats * 1000).map(p => `${(120 - (end - p.at) / 1000).toFixed(1)},${(27 - p.requests / most * 24).toFixed(1)}`)
  return html`<svg class="spark" viewBox="0 0 120 30" role="img" aria-label="Requests in the last two minutes, up to ${number(most)} a second">
    <polyline points="0,29 120,29"></polyline><polyline points=${points.join(' ')}></polyline></svg>`
}

/** traffic lists what goes between modules, however many nodes they run on. @param {Picture} map */
function traffic(map) {
  /** @type {Map<string, Line & {caller: string, callee: string, worked: number}>} */
  const pairs = new Map()
  for (const l of map.lines) {
    if (l.kind === 'http') continue
    const [caller, callee] = [ends(l.from || '/')[1], ends(l.to)[1]]
    const id = `${l.kind} ${caller} ${callee} ${l.place}`
    const p = pairs.get(id) || { ...l, caller, callee, per_second: 0, failed_per_second: 0, waiting: 0, open: 0, parked: 0, failing: 0, worked: 0 }
    p.per_second += l.per_second
    p.worked += l.per_second * (l.mean_ms || 0)
    p.failed_per_second = (p.failed_per_second || 0) + (l.failed_per_second || 0)
    p.waiting = (p.waiting || 0) + (l.waiting || 0)
    p.open = (p.open || 0) + (l.open || 0)
    p.parked = (p.parked || 0) + (l.parked || 0)
    p.failing = (p.failing || 0) + (l.failing || 0)
    if (p.subscriber !== l.subscriber) p.subscriber = undefined // the row's links then list the events of all subscribers
    pairs.set(id, p)
  }
  // Its place has nothing to do with its numbers.
  const order = (/** @type {{kind: string, caller: string, callee: string}} */ p) =>
    (p.kind === 'event' ? 1e4 : 0) + (isOutside(p.caller) || isOutside(p.callee) ? 2e4 : 0) + map.modules.indexOf(p.caller) * 100 + map.modules.indexOf(p.callee)
  return html`<h2>Between modules</h2>
    ${pairs.size ? lineTable([...pairs.values()].sort((a, b) => order(a) - order(b)).map(p => ({ ...p, mean_ms: p.per_second ? p.worked / p.per_second : 0 })), p => html`${p.caller} ${p.kind === 'event' ? '⇢' : '→'} ${p.callee}`)
    : empty('No module has called another one yet.', 'Send a request, and its calls appear here.')}
    <p class="soft">Choose a module to see who calls it, what it calls and why.</p>`
}

/** @template {Line} L @param {L[]} lines @param {(l: L) => unknown} name */
const lineTable = (lines, name) => html`<table class="list">${columns('What | Rate> | Mean>')}
  <tbody>${lines.map(l => html`<tr><td>${name(l)} ${l.place === 'remote' ? html`<small class="soft">network</small>` : nothing}
    ${l.failed_per_second ? html`<small class="failing">${rate(l.failed_per_second)} failed</small>` : nothing}
    ${l.waiting ? html`<small class="waiting">${l.waiting} waiting</small>` : nothing}
    ${l.open > (l.failing || 0) ? html`<a class="waiting" href=${address('events', { subscriber: l.subscriber, state: 'waiting' })}><small>${many(l.open - (l.failing || 0), 'event')} waiting</small></a>` : nothing}
    ${l.failing ? html`<a class="failing" href=${address('events', { subscriber: l.subscriber, state: 'retrying' })}><small>${l.failing} failing</small></a>` : nothing}
    ${l.parked ? html`<a class="failing" href=${address('events', { subscriber: l.subscriber, state: 'parked' })}><small>${l.parked} parked</small></a>` : nothing}</td>
    <td class="n">${rate(l.per_second)}</td><td class="n">${l.mean_ms ? span(l.mean_ms) : '–'}</td></tr>`)}</tbody></table>`

/** details are those of one module in one row. @param {Picture} map @param {{candidates?: any[], why?: string[], fault?: any}} more */
function details(map, chosen, more) {
  const [row, module] = ends(chosen)
  const here = map.rows.find(r => r.id === row)?.modules.find(m => m.name === module)
  const nodeOf = (r, m) => map.rows.find(o => o.id === r)?.modules.find(o => o.name === m)?.node || r
  const other = end => {
    const [r, m] = ends(end)
    return html`<a href=${address('', { at: end })}>${m}</a>${r && r !== row ? html` <small class="soft">on <bdi>${nodeOf(r, m)}</bdi></small>` : nothing}`
  }
  const lines = [...map.lines, ...idleLines(map, chosen)]
  const calls = lines.filter(l => l.kind === 'call')
  const events = lines.filter(l => l.kind === 'event' && (l.from === chosen || l.to === chosen))
  const part = (title, /** @type {Line[]} */ lines, /** @type {(l: Line) => unknown} */ name) =>
    lines.length ? html`<section><h3>${title}</h3>${lineTable(lines, name)}</section>` : nothing
  const eventPart = part('Events', events, l => l.from === chosen ? html`to ${other(l.to)}` : html`from ${other(l.from || '/')}`)
  if (isOutside(chosen)) return outsideDetails(outsides(map).find(o => o.id === chosen), eventPart)
  const [callers, called] = [calls.filter(l => l.to === chosen), calls.filter(l => l.from === chosen)]
  return html`<div class="head"><h2>${module} <span class="soft">on</span> <bdi>${nodeOf(row, module) || 'no node'}</bdi></h2><a class="button quiet" href="#/">Close</a></div>
    <p>${here ? html`<span class="state ${here.state}">${here.state}</span>${here.home ? ' Its data is here.' : ''}` : 'It does not run here any more.'}</p>
    ${otherPlacements(map, chosen)}
    ${workLinks(stuckWorkOf(map, module))}
    ${more.why?.map(why => html`<p class="refusal">${withCommand(why)}</p>`)}
    <div class="parts">${part('Called by', callers, l => other(l.from || '/'))}
    ${part('Calls', called, l => other(l.to))}
    ${eventPart}
    ${callers.length + called.length + events.length ? nothing : empty('No calls and no events so far.')}
    <section><h3>Instances that <bdi>${map.asked}</bdi> calls</h3>
    ${more.fault ? refusal(more.fault) : more.candidates?.length ? html`<table class="list"><tbody>${more.candidates.map(c => html`<tr><td><bdi>${c.node}</bdi> <small class="soft">${c.place}</small></td>
      <td>${c.verdict}${c.why?.length ? html`<small class="soft">${c.why.join('; ')}</small>` : nothing}</td></tr>`)}</tbody></table>`
    : more.candidates ? empty('Nowhere: no node runs it.') : nothing}</section></div>
    <p><a href=${address('requests')}>Failed and slow requests</a> · ${map.rows.find(r => r.id === row)?.nodes === 1
    ? html`<a href=${address('nodes', { node: row })}>Node <bdi>${row}</bdi></a>` : html`<a href="#/nodes">Nodes</a>`}</p>`
}
