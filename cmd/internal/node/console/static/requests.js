// Requests that failed, were slow or refused, and where their time went.
import { desk, gateway, get, mayChange, order } from './node.js'
import { address, at, bar, columns, command, empty, head, only, quoted, rate, refusal, span, tabs, watched } from './parts.js'
import { html, nothing } from './vendor/lit-html/lit-html.js'
import { repeat } from './vendor/lit-html/directives/repeat.js'

/** Clients may name two requests alike. @param {Kept} r */
const id = r => `${r.time} ${r.request_id}`

/** @param {URLSearchParams} query */
export function open(query, again) {
  const [kind, route, trace, node] = ['kind', 'route', 'trace_id', 'node'].map(name => query.get(name) || '')
  const list = watched(async () => {
    const status = await gateway(node)
    const found = await get(desk(status.node, '/requests'), { kind, route, trace_id: trace })
    return { status, items: /** @type {Kept[]} */ (found.items) }
  }, again, data => data.items.map(id))
  /** @type {{answer?: any, fault?: any}} */
  let tried = {}
  const send = async (/** @type {SubmitEvent} */ e) => {
    e.preventDefault()
    const form = new FormData(/** @type {HTMLFormElement} */ (e.target))
    const [line, token, body] = ['line', 'token', 'body'].map(name => String(form.get(name)).trim())
    const [method, path] = line.split(/\s+/)
    tried = await order('/try', { method: method.toUpperCase(), path, body, headers: { ...token && { Authorization: `Bearer ${token}` }, ...body && { 'Content-Type': 'application/json' } } })
      .then(answer => ({ answer }), fault => ({ fault }))
    again()
  }
  const kinds = /** @type {[string, string][]} */ (['all', 'failed', 'slow', 'refused'].map(k => [k, address('requests', { kind: k === 'all' ? '' : k, route, node })]))

  function view() {
    if (!list.data) return list.fault && html`${head('Requests', list.tools())}${refusal(list.fault)}`
    const { status, items } = list.data
    if (trace) return one(items[0], trace, status)
    return html`${head('Requests', list.tools())}
      <p class="soft">As node <bdi>${status.node}</bdi> remembers them: the last 200 of each kind, for 15 minutes.</p>
      ${list.fault ? refusal(list.fault) : nothing}
      <div class="beside">
        <section class="sheet">
          <div class="head">${tabs('Kind', kinds, kind || 'all')}${route ? html`<span>only <code>${route}</code> <a href=${address('requests', { kind, node })}>all routes</a></span>` : nothing}</div>
          ${items.length ? html`<table class="list flow">${columns('Time | Request | Answer | Took> | Most of it in')}
            <tbody>${repeat(items, id, r => html`<tr><td>${at(r.time)}</td>
              <td><a href=${address('requests', { trace_id: r.trace_id, node })}><bdi>${r.method} ${r.path}</bdi></a></td>
              <td class=${r.status >= 500 || !r.status ? 'failing' : ''}>${r.status || 'broke off'} ${r.code ? html`<small><bdi>${r.code}</bdi></small>` : nothing}</td>
              <td class="n">${span(r.took_ns / 1e6)}</td><td>${most(r)}</td></tr>`)}</tbody></table>`
    : empty(kind || route ? 'No such requests in the last 15 minutes.' : 'No request failed or was slow in the last 15 minutes.', 'They appear here by themselves.')}
        </section>
        <aside><h2>Routes</h2>${routes(status.gateway?.traffic || [], kind, route, node)}</aside>
      </div>
      <section class="sheet stack"><h2>Try a request</h2>
        <form class="ask" @submit=${send}><label>Request <input name="line" value="GET /health" required pattern=" *[A-Za-z]+ +/.*" title="A method and a path, such as GET /orders" spellcheck="false"></label>
          <label>Token <input name="token" placeholder="if it needs one" autocomplete="off"></label>
          <label>JSON <input name="body" placeholder="if it has a body" autocomplete="off"></label><button ?disabled=${!mayChange()}>Send</button></form>
        ${tried.fault ? refusal(tried.fault) : tried.answer ? html`<pre>${tried.answer.status} ${tried.answer.body}</pre>${tried.answer.request ? calls(tried.answer.request) : nothing}` : only()}
      </section>`
  }
  return { view, close: list.close }
}

const routes = (traffic, kind, chosen, node) => traffic.length ? html`<table class="list">
  ${columns('Route | Rate> | Errors> | p50> | p99>')}
  <tbody>${traffic.map(t => html`<tr><td><a href=${address('requests', { kind, route: t.route, node })} aria-current=${t.route === chosen ? 'true' : nothing}><bdi>${t.method} ${t.route}</bdi></a></td>
    <td class="n">${rate(t.per_second)}</td><td class="n ${t.errors ? 'failing' : ''}">${t.errors}</td><td class="n">${span(t.p50_ms)}</td><td class="n">${span(t.p99_ms)}</td></tr>`)}</tbody></table>`
  : empty('No request has come yet.', 'Send one to the public port, and its route appears.')

/** longest is the call that took most. @param {Kept} r */
const longest = r => (r.calls || []).reduce((/** @type {Call | undefined} */ most, c) => !most || c.took_ns > most.took_ns ? c : most, undefined)

/** most names what took most of the time: the client or a call. @param {Kept} r */
function most(r) {
  const client = (r.waited_ns || 0) + (r.read_ns || 0)
  if (client > r.took_ns / 2) return `the client, ${span(client / 1e6)}`
  const call = longest(r)
  return call ? html`${call.method}, ${span(call.took_ns / 1e6)}` : '–'
}

/** one is a request with its calls on a line of time. @param {Kept | undefined} r */
function one(r, trace, status) {
  const back = html`<a class="button" href="#/requests">All requests</a>`
  if (!r) {
    return html`${head('Request', back)}<section class="sheet">${empty(html`Node <bdi>${status.node}</bdi> has no request with trace <code>${trace}</code>.`,
      'Only failed, slow and refused ones are kept, for 15 minutes. Its log may say more.')}${command(`grep ${quoted(trace)} LOGFILE`)}</section>`
  }
  return html`${head(html`<bdi>${r.method} ${r.path}</bdi>`, back)}
    <section class="sheet stack">
      ${r.why ? html`<p class="refusal"><bdi>${r.why}</bdi></p>` : nothing}
      <dl class="facts">
        <div><dt>Answer</dt><dd class=${r.status >= 500 || !r.status ? 'failing' : ''}>${r.status || 'broke off'} <bdi>${r.code || ''}</bdi></dd></div>
        <div><dt>Took</dt><dd>${span(r.took_ns / 1e6)}</dd></div><div><dt>Time</dt><dd>${at(r.time)}</dd></div>
        <div><dt>Route</dt><dd><a href=${address('requests', { route: r.route })}>${r.route}</a></dd></div>
        ${r.waited_ns ? html`<div><dt>The client sent for</dt><dd>${span(r.waited_ns / 1e6)}</dd></div>` : nothing}
        ${r.subject ? html`<div><dt>User</dt><dd><code>${r.subject}</code></dd></div>` : nothing}
        <div><dt>Trace</dt><dd><code>${r.trace_id}</code></dd></div>
      </dl>
      ${calls(r)}
      <p>${command(`holon requests ${r.trace_id} --node ${quoted(status.node)}`)} ${command(`curl -i -X ${quoted(r.method)} ${quoted(`http://${status.addresses.http || '127.0.0.1:8080'}${r.path}`)}`)}</p>
    </section>`
}

/** calls are those of a request, on a line of time. @param {Kept} r */
function calls(r) {
  const slowest = longest(r)
  return r.calls?.length ? html`<table class="list time">${columns('Call | When | After> | Took> | Answer')}
    <tbody>${[...r.calls].sort((a, b) => a.start_ns - b.start_ns).map(c => html`<tr><td>${c.method} <small class="soft">${c.place === 'remote' ? 'over the network' : 'local'}${c.caller && ` · from ${c.caller}`}${c === slowest ? ' · the longest' : ''}</small></td>
      ${bar(c, r.took_ns, c.place === 'remote')}
      <td class="n">${span(c.start_ns / 1e6)}</td><td class="n">${c === slowest ? html`<strong>${span(c.took_ns / 1e6)}</strong>` : span(c.took_ns / 1e6)}</td><td class=${c.code === 'ok' ? '' : 'failing'}>${c.code}</td></tr>`)}</tbody></table>
    ${r.more_calls ? html`<p class="soft">and ${r.more_calls} more calls</p>` : nothing}` : html`<p class="soft">It made no calls.</p>`
}
