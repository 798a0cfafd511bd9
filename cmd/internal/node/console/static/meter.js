// What each route calls, and what it would take with the modules on other nodes.
import { get } from './node.js'
import { address, bar, columns, command, empty, head, html, many, nothing, quoted, refusal, repeat, span, watched } from './parts.js'

/** @param {URLSearchParams} query */
export function open(query, again) {
  const asked = { route: query.get('route') || '', apart: query.getAll('apart'), rtt: query.get('rtt') || '' }
  const meter = watched(() => /** @type {Promise<Meter>} */ (get('/meter', asked)), again)
  const to = change => address('meter', { ...asked, ...change })
  const typed = ['holon meter', asked.route && quoted(asked.route), ...asked.apart.map(a => `--apart ${quoted(a)}`), asked.rtt && `--rtt ${quoted(asked.rtt)}`]

  function view() {
    const m = meter.data
    if (!m) return meter.fault && html`${head('Meter', html`<a class="button" href="#/meter">Reset</a>${meter.tools()}`)}${refusal(meter.fault)}`
    return html`${head('Meter', html`${asked.route ? html`<a class="button" href=${to({ route: '' })}>All routes</a>` : nothing}${meter.tools()}`)}
      <p class="soft">Calls between modules, from the latest requests of each route on <bdi>${m.gateways.join(', ') || 'no gateway'}</bdi>.</p>
      ${refusal(meter.fault)}${m.missing?.map(g => refusal({ message: `Node ${g.node} is left out`, hint: g.why }))}
      ${m.loops.map(finding('Loop'))}${m.cycles.map(finding('Cycle'))}
      <section class="sheet stack"><h2>Forecast for this placement</h2>${placement(m, change => { location.hash = to(change) })}
        <p class="soft">A call to another node costs the round trip and ${took(m.crossing_ns)}. ${command(typed.filter(Boolean).join(' '))}</p></section>
      <section class="sheet">${m.routes.length ? html`<table class="list flow">${columns('Route | Calls> | In a row> | Needs | Median now> | Forecast>')}
        <tbody>${m.routes.map(r => route(r, to({ route: r.route })))}</tbody></table>`
    : empty('No request has been measured yet.', 'Send one to the public port, and its route appears.')}</section>
      ${m.routes.filter(r => r.tree).map(tree)}`
  }
  return { view, close: meter.close }
}

const took = ns => span(ns / 1e6)

const finding = kind => (/** @type {Finding} */ f) =>
  html`<div class="verdict bad"><div><strong>${kind}:</strong> <bdi>${f.text}</bdi><div class="soft">${f.advice}</div></div></div>`

/** placement is the form that chooses each module's node and the round trip. @param {Meter} m */
function placement(m, go) {
  const place = (/** @type {string} */ module) => {
    const others = m.placement.map(node => node.filter(n => n !== module)).filter(node => node.length).concat([[]])
    const own = String(m.placement.find(node => node.includes(module))?.filter(n => n !== module))
    const move = e => {
      const apart = others.map((node, i) => i === e.target.selectedIndex ? [...node, module] : node).filter(node => node.length && !node.includes('gateway'))
      go({ apart: apart.length ? apart.map(String) : 'none' })
    }
    return html`<label>${module} <select name=${module} @change=${move}>${repeat(others, String, node =>
      html`<option .selected=${String(node) === own}>${node.length ? `with ${node.includes('gateway') ? 'gateway' : node.join(', ')}` : 'alone'}</option>`)}</select></label>`
  }
  return html`<form class="ask" @submit=${e => e.preventDefault()}>${m.placement.flat().filter(n => n !== 'gateway').sort().map(place)}
    <label>Round trip <input name="rtt" type="number" min="0" max="9999" step="any" required .value=${String(m.rtt_ns / 1e6)}
      @change=${e => e.target.reportValidity() && go({ rtt: `${e.target.valueAsNumber}ms` })}> ms</label></form>`
}

/** @param {Count} c */
const count = c => c.most > c.median ? `${c.median} (max ${c.most})` : c.median

/** @param {Metered} r */
const route = (r, to) => html`<tr><td><a href=${to}><bdi>${r.route}</bdi></a>
    <small class=${r.failing ? 'failing' : 'soft'}>${many(r.requests, r.failing ? 'failed request' : 'request')}</small></td>
  <td data-name="calls" class="n">${count(r.calls)}</td><td data-name="in a row" class="n">${count(r.in_a_row)}</td>
  <td data-name="needs">${r.needs.map(n => n.when === 'always' ? n.module : `${n.module} (${n.when})`).join(', ') || '–'}
    ${r.unseen ? html`<small class="waiting">Calls made by ${r.unseen.join(', ')} are missing, because they were not reported.</small>` : nothing}</td>
  <td data-name="now" class="n">${took(r.took_ns)}</td><td data-name="forecast" class="n"><strong>${took(r.forecast_ns)}</strong></td></tr>`

/** tree is the request with the most calls. @param {Metered} r */
function tree({ route, tree = [] }) {
  const all = Math.max(1, ...tree.map(c => c.start_ns + c.took_ns))
  return html`<section class="sheet stack" tabindex="0"><h2><bdi>${route}</bdi>: the request with the most calls</h2>
    <table class="list time">${columns('Call | When | Took> | Answer | Now | Forecast')}<tbody>${tree.map(c => html`<tr>
      <td><div class="call">${'\u2003'.repeat(c.level)}<div>${c.method}${c.times > 1 ? html` <strong>×&nbsp;${c.times}</strong>` : nothing}
        <small class="soft">from ${c.caller}${c.parallel ? ', in parallel' : ''}${c.site && ' at '}<bdi>${c.site}</bdi></small></div></div></td>
      ${bar(c, all, c.remote)}<td class="n">${took(c.took_ns)}</td><td class=${c.code === 'ok' ? '' : 'failing'}>${c.code}</td>
      ${[c.remote, c.crosses].map(far => html`<td>${far ? 'remote' : 'local'}</td>`)}</tr>`)}</tbody></table></section>`
}
