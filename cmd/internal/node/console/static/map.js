// The map: a table of nodes and modules, with lines over it. What crosses a line between rows crosses the network.
import { feed, get } from './node.js'
import { address, age, columns, command, empty, html, many, nothing, number, rate, refusal, render, repeat, span, svg, withCommand } from './parts.js'
import { outsideDetails, outsides } from './brokers.js'
import { placeChanges } from './commands.js'
import { afterFailure, incidentList, recentFailure } from './incidents.js'
import { ends, path, step } from './lines.js'

/**
 * @typedef {import('./lines.js').Box} Box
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
  let shape = '' // what decides where everything is
  let measured = false
  let ticking = 0
  let over = '' // the module below the pointer
  /** @type {Map<string, Box>} */
  let boxes = new Map()
  /** @type {Map<string, Box>} */
  let before = new Map()
  /** @type {Beat[]} */
  const past = []
  let chosen = query.get('at') || ''
  /** @type {{module?: string, candidates?: any[], why?: string[], fault?: any}} */
  let more = {}

  const show = (/** @type {Picture} */ next) => {
    quiet = 0
    version ||= next.version
    const now = JSON.stringify([next.modules, next.rows, outsides(next).map(o => [o.id, o.column])])
    if (now !== shape) {
      before = map ? places() : new Map()
      measured = false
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

  const chips = () => /** @type {HTMLElement[]} */ ([...document.querySelectorAll('[data-chip]')])
  /** places are those on the map: when all of it moves, no chip has. */
  const places = () => new Map([...boxes].filter(([id]) => id.split('/').every(Boolean)))

  /** measure reads where the chips are. It is needed only when the table has changed. */
  function measure() {
    const area = document.querySelector('.map')
    if (!area) return
    const at = area.getBoundingClientRect()
    boxes = new Map(chips().map(c => {
      const r = c.getBoundingClientRect()
      const shift = new DOMMatrix(getComputedStyle(c).transform) // a chip that slides is not in its cell yet
      const [x, y] = [at.left + shift.e, at.top + shift.f]
      return [c.dataset.chip || '', { left: r.left - x, right: r.right - x, top: r.top - y, bottom: r.bottom - y,
        row: Number(c.dataset.row), column: Number(c.dataset.column) }]
    }))
    measured = true
  }

  const sized = new ResizeObserver(() => {
    measured = false
    again()
  })
  /** @type {Element | null} */
  let watched = null

  function drawn() {
    const table = document.querySelector('.map table')
    if (table !== watched) {
      sized.disconnect()
      if (table) sized.observe(table)
      watched = table
    }
    if (map && !measured) {
      measure()
      slide()
    }
    const lines = /** @type {SVGElement | null} */ (document.querySelector('.map svg'))
    if (map && lines) render(drawing(map, boxes, over || ends(chosen)[1] && chosen), lines)
    clearTimeout(ticking)
    const aging = quiet || recentFailure(map?.incidents) || map?.rows.some(r => silent.includes(r.state))
    if (aging && !document.hidden) ticking = setTimeout(again, 1000)
  }

  /** slide moves a chip from where it was to where it is now. A module that another node took over comes from the lost one. */
  function slide() {
    if (!before.size || matchMedia('(prefers-reduced-motion: reduce)').matches) return
    const now = places()
    const gone = id => !now.has(id) || map?.rows.some(r => r.id === ends(id)[0] && silent.includes(r.state))
    for (const chip of chips()) {
      const id = chip.dataset.chip || ''
      const to = now.get(id)
      const from = before.get(id) || [...before].find(([old]) => ends(old)[1] === ends(id)[1] && gone(old))?.[1]
      if (from && to && (from.left !== to.left || from.top !== to.top)) {
        chip.animate([{ transform: `translate(${from.left - to.left}px, ${from.top - to.top}px)` }, { transform: 'none' }], { duration: 600, easing: 'ease-in-out' })
      }
    }
    before = new Map()
    if (chips().some(c => c.getAnimations().length)) document.querySelector('.map > svg')?.animate([{ opacity: 0 }, { opacity: 0, offset: .7 }, { opacity: 1 }], 800)
  }

  function view() {
    if (!map) return fault ? refusal(fault) : quiet ? empty('The node does not answer.', 'The map comes back by itself.') : undefined
    const picture = map
    const hover = e => {
      const chip = /** @type {HTMLElement} */ (e.target).closest('[data-chip]')
      const now = /** @type {HTMLElement | null} */ (chip)?.dataset.chip || ''
      if (now !== over) {
        over = now
        again()
      }
    }
    return html`<h1 class="away">Map</h1>
      ${verdict(picture, quiet, past)}
      ${picture.version !== version ? html`<p class="notice">The node runs another release now. <button type="button" @click=${() => location.reload()}>Load its page</button></p>` : nothing}
      <div class="beside">
        <section class="sheet" aria-label="Nodes and modules" @pointerover=${hover} @focusin=${hover} @pointerleave=${hover}>
          <div class="map">
            <svg class="lines" aria-hidden="true"></svg>
            ${table(picture, chosen)}
          </div>
          ${legend}
        </section>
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
      sized.disconnect()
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
        ${t.command?.includes(' flows ls ') ? html`<a href="#/flows?status=parked">Flows</a>` : nothing}</p>`)}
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

/** @param {Picture} map */
function table(map, chosen) {
  const runs = name => map.rows.some(r => !silent.includes(r.state) && r.modules.some(m => m.name === name))
  const http = new Map(map.lines.filter(l => l.kind === 'http').map(l => [ends(l.to)[0], l]))
  const outside = outsides(map)
  const beyond = outside.some(o => o.column > map.modules.length) // outlets need a column after the last module
  const cells = ['clients', ...map.modules, ...beyond ? ['outlets'] : []]
  return html`<table role="table">
    <thead role="rowgroup"><tr role="row">
      <th scope="col">Node</th><th scope="col">Clients</th>
      ${repeat(map.modules, m => m, (m, i) => html`<th scope="col">${m}${runs(m) ? nothing
    : html` <span class="nowhere" data-chip="/${m}" data-row="-1" data-column=${i + 1}>runs nowhere</span>`}</th>`)}
      ${beyond ? html`<th scope="col">Outlets</th>` : nothing}
    </tr></thead>
    <tbody role="rowgroup">${repeat(map.rows, r => r.id, (r, i) => html`<tr role="row" class=${r.state}>
      <th scope="row" role="rowheader">${r.nodes === 1 ? html`<a href=${address('nodes', { node: r.id })}><bdi>${r.id}</bdi></a>` : html`<bdi>${r.id}</bdi>`}
        <small>${r.nodes > 1 ? `${r.nodes} nodes, ` : ''}${stateOf(r)}${r.modules.length ? '' : ', no modules'}</small>${r.why ? html`<small>${r.why}</small>` : nothing}</th>
      <td role="cell" class="clients">${clients(http.get(r.id), r, i)}</td>
      ${map.modules.map((name, column) => html`<td role="cell">${chip(r, r.modules.find(m => m.name === name), i, column + 1, chosen)}</td>`)}
      ${beyond ? html`<td role="cell"></td>` : nothing}
    </tr>`)}
    ${repeat(outside, o => o.id, (o, i) => html`<tr role="row" class="outside">
      <th scope="row" role="rowheader">${o.name}<small>${o.what}</small></th>
      ${cells.map((_, column) => html`<td role="cell">${column === o.column ? outsideChip(o, map.rows.length + i, chosen) : nothing}</td>`)}
    </tr>`)}</tbody>
  </table>`
}

/** @param {Line | undefined} line @param {Row} row */
const clients = (line, row, at) => line ? html`<span data-chip="${row.id}/" data-row=${at} data-column="0">${rate(line.per_second)}
  ${line.failed_per_second ? html`<small class="failing">${rate(line.failed_per_second)} failed</small>` : nothing}</span>` : nothing

/** @param {Row} r */
function stateOf(r) {
  if (r.state === 'silent') return `silent${r.since ? ` for ${age(r.since)}` : ''}`
  if (r.state === 'lost') return `lost${r.since ? ` ${age(r.since)} ago` : ''}`
  return r.state
}

/** @param {Row} row @param {Module | undefined} m */
function chip(row, m, at, column, chosen) {
  if (!m) return nothing
  const id = `${row.id}/${m.name}`
  return html`<a class="chip ${m.state}" data-chip=${id} data-row=${at} data-column=${column} aria-current=${id === chosen ? 'true' : nothing}
    href=${address('', id === chosen ? {} : { at: id })}>${m.name}<small>${m.state}${m.home ? html` · <span title="The data of ${m.name} is here">data</span>` : nothing}</small></a>`
}

/** @param {import('./brokers.js').Outside} o */
const outsideChip = (o, at, chosen) => html`<a class="chip ${o.mood}" data-chip=${o.id} data-row=${at} data-column=${o.column} title=${o.place}
  aria-current=${o.id === chosen ? 'true' : nothing} href=${address('', o.id === chosen ? {} : { at: o.id })}>${o.name}<small>${o.state}</small></a>`

const legend = html`<p class="legend soft" aria-hidden="true">
  <svg viewBox="0 0 34 10"><path class="line call two" d="M0 5H32"></path></svg> call
  <svg viewBox="0 0 34 10"><path class="line event two" d="M0 5H32"></path></svg> event
  <svg viewBox="0 0 34 10"><path class="pipe" d="M0 5H34"></path><path class="line call two" d="M0 5H32"></path></svg> crosses the network
  <span><b>data</b> the module's database is on this node</span></p>`

/** drawing is the lines: at most one for two chips and a kind. @param {Picture} map @param {Map<string, Box>} boxes */
function drawing(map, boxes, over) {
  const all = map.lines.map(l => ({ ...l, from: l.from || `${ends(l.to)[0]}/` })).filter(l => boxes.has(l.from) && boxes.has(l.to))
  const busiest = all.filter(l => l.kind === 'call').map(l => l.per_second).sort((a, b) => b - a)[2] || 0.05
  const drawn = all.map(l => {
    const event = l.kind === 'event'
    const failing = Boolean(l.failed_per_second || l.parked)
    const near = over !== '' && (l.from === over || l.to === over)
    return {
      l, failing, near, id: `${l.kind} ${l.from} ${l.to} ${l.subscriber || ''}`, kind: failing ? 'failing' : event ? 'event' : 'call',
      p: path(/** @type {any} */ (boxes.get(l.from)), /** @type {any} */ (boxes.get(l.to)), l.kind),
      told: l.kind !== 'http' && (near || failing || Boolean(l.waiting || l.open) || l.kind === 'call' && l.per_second >= busiest || l.per_second > 0 && (isOutside(l.from) || isOutside(l.to))),
    }
  })
  return svg`<defs>${['call', 'event', 'failing'].map(kind => svg`<marker id="to-${kind}" class=${kind} viewBox="0 0 8 8" refX="7" refY="4" markerWidth="8" markerHeight="8"
      markerUnits="userSpaceOnUse" orient="auto"><path d="M0 0L8 4L0 8Z"></path></marker>`)}</defs>
    ${repeat(drawn, d => d.id, ({ l, p, kind, near, failing }) => svg`<g class=${over && !near ? 'dim' : ''}>
      ${l.place === 'remote' ? svg`<path class="pipe" d=${p.d}></path>` : nothing}
      <path class="line ${l.kind === 'event' ? 'event' : 'call'} ${['zero', 'one', 'two', 'three'][step(l.per_second)]} ${failing ? 'failing' : ''}"
        marker-end="url(#to-${kind})" d=${p.d}></path></g>`)}
    ${repeat(drawn.filter(d => d.told && (d.near || !over)), d => d.id, ({ l, p, kind }) =>
    svg`<text class=${kind} x=${p.x} y=${p.y} text-anchor=${p.anchor}>${said(l)}</text>`)}`
}

/** said is the label of a line. @param {Line} l */
function said(l) {
  if (l.parked) return `× ${number(l.parked)} parked`
  if (l.failed_per_second) return `× ${number(l.failed_per_second)} failed/s`
  if (l.waiting || l.open) return `${number(l.waiting || l.open || 0)} waiting`
  return rate(l.per_second)
}

/** traffic lists what goes between modules, however many nodes they run on. @param {Picture} map */
function traffic(map) {
  /** @type {Map<string, Line & {caller: string, callee: string, worked: number}>} */
  const pairs = new Map()
  for (const l of map.lines) {
    if (l.kind === 'http') continue
    const [caller, callee] = [ends(l.from || '/')[1], ends(l.to)[1]]
    const id = `${l.kind} ${caller} ${callee} ${l.place}`
    const p = pairs.get(id) || { ...l, caller, callee, per_second: 0, failed_per_second: 0, waiting: 0, open: 0, parked: 0, worked: 0 }
    p.per_second += l.per_second
    p.worked += l.per_second * (l.mean_ms || 0)
    p.failed_per_second = (p.failed_per_second || 0) + (l.failed_per_second || 0)
    p.waiting = (p.waiting || 0) + (l.waiting || 0)
    p.open = (p.open || 0) + (l.open || 0)
    p.parked = (p.parked || 0) + (l.parked || 0)
    pairs.set(id, p)
  }
  // Its place has nothing to do with its numbers.
  const order = (/** @type {{kind: string, caller: string, callee: string}} */ p) =>
    (p.kind === 'event' ? 1e4 : 0) + (isOutside(p.caller) || isOutside(p.callee) ? 2e4 : 0) + map.modules.indexOf(p.caller) * 100 + map.modules.indexOf(p.callee)
  return html`<h2>Between modules</h2>
    ${pairs.size ? lineTable([...pairs.values()].sort((a, b) => order(a) - order(b)).map(p => ({ ...p, mean_ms: p.per_second ? p.worked / p.per_second : 0 })), p => html`${p.caller} ${p.kind === 'event' ? '⇢' : '→'} ${p.callee}`)
    : empty('No module has called another one yet.', 'Place an order, and a line appears.')}
    <p class="soft">Choose a module to see who calls it, what it calls and why.</p>`
}

/** @template {Line} L @param {L[]} lines @param {(l: L) => unknown} name */
const lineTable = (lines, name) => html`<table class="list">${columns('What | Rate> | Mean>')}
  <tbody>${lines.map(l => html`<tr><td>${name(l)} ${l.place === 'remote' ? html`<small class="soft">network</small>` : nothing}
    ${l.failed_per_second ? html`<small class="failing">${rate(l.failed_per_second)} failed</small>` : nothing}
    ${l.waiting ? html`<small class="waiting">${l.waiting} waiting</small>` : nothing}
    ${l.open ? html`<a class="waiting" href=${address('events', { subscriber: l.subscriber, state: 'waiting' })}><small>${many(l.open, 'event')} waiting</small></a>` : nothing}
    ${l.parked ? html`<a class="failing" href=${address('events', { subscriber: l.subscriber, state: 'parked' })}><small>${l.parked} parked</small></a>` : nothing}</td>
    <td class="n">${rate(l.per_second)}</td><td class="n">${l.mean_ms ? span(l.mean_ms) : '–'}</td></tr>`)}</tbody></table>`

/** details are those of one module in one row. @param {Picture} map @param {{candidates?: any[], why?: string[], fault?: any}} more */
function details(map, chosen, more) {
  const [row, module] = ends(chosen)
  const here = map.rows.find(r => r.id === row)?.modules.find(m => m.name === module)
  const other = end => {
    const [r, m] = ends(end)
    return html`<a href=${address('', { at: end })}>${m}</a>${r && r !== row ? html` <small class="soft">on <bdi>${r}</bdi></small>` : nothing}`
  }
  const calls = map.lines.filter(l => l.kind === 'call')
  const events = map.lines.filter(l => l.kind === 'event' && (l.from === chosen || l.to === chosen))
  const part = (title, /** @type {Line[]} */ lines, /** @type {(l: Line) => unknown} */ name) =>
    lines.length ? html`<section><h3>${title}</h3>${lineTable(lines, name)}</section>` : nothing
  const eventPart = part('Events', events, l => l.from === chosen ? html`to ${other(l.to)}` : html`from ${other(l.from || '/')}`)
  if (isOutside(chosen)) return outsideDetails(outsides(map).find(o => o.id === chosen), eventPart)
  const [callers, called] = [calls.filter(l => l.to === chosen), calls.filter(l => l.from === chosen)]
  return html`<div class="head"><h2>${module} <span class="soft">on</span> <bdi>${row || 'no node'}</bdi></h2><a class="button quiet" href="#/">Close</a></div>
    <p>${here ? html`<span class="state ${here.state}">${here.state}</span>${here.home ? ' Its data is here.' : ''}` : 'It does not run here any more.'}</p>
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
