// The list of a gateway's recent requests. timeline.js shows one of them.
import { desk, gateway, get } from './node.js'
import { address, at, columns, empty, filterOf, head, html, nothing, rate, refusal, repeat, span, tabs, watched } from './parts.js'
import { tenantFilter, tenantHint, tenantLabel } from './tenants.js'
import { eventsMissing, laterFailure, openRequest } from './timeline.js'

/** Clients may name two requests alike. @param {Kept} r */
const id = r => `${r.time} ${r.request_id}`

/** @param {URLSearchParams} query */
export function open(query, again) {
  if (query.get('trace_id')) return openRequest(query, again)
  const filter = filterOf(query, ['kind', 'route', 'tenant', 'node'])
  const { kind, route, tenant, node } = filter
  const list = watched(async () => {
    const status = await gateway(node)
    const found = await get(desk(status.node, '/requests'), { kind, route, tenant })
    return { status, keepsAll: found.keeps_all, items: /** @type {Kept[]} */ (found.items),
      failing: /** @type {Entry[]} */ (found.events || []), missing: found.events_missing }
  }, again, data => data.items.map(id))
  const kinds = /** @type {[string, string][]} */ (['all', 'failed', 'slow', 'refused'].map(k => [k, address('requests', { ...filter, kind: k === 'all' ? '' : k })]))

  function view() {
    if (!list.data) return list.failure('Requests')
    const { status, keepsAll, items, failing, missing } = list.data
    return html`${head('Requests', list.tools())}
      <p class="soft">${keepsAll ? html`The newest requests of any status on node <bdi>${status.node}</bdi>. Open one to see what it did.`
    : html`Node <bdi>${status.node}</bdi> keeps failed, slow and refused requests for 15 minutes. With <code>keep_requests</code> it keeps all others too.`}</p>
      ${refusal(list.fault)}${eventsMissing(missing)}
      <div class="beside">
        <section class="sheet">
          <div class="head">${tabs('Kind', kinds, kind || 'all')}${route ? html`<span>only <code>${route}</code> <a href=${address('requests', { ...filter, route: '' })}>all routes</a></span>` : nothing}
            ${tenantFilter('requests', filter)}</div>
          ${items.length ? html`<table class="list flow">${columns('Time | Request | Answer | Took> | Most of it in')}
            <tbody>${repeat(items, id, r => html`<tr><td>${at(r.time)}</td>
              <td><a href=${address('requests', { trace_id: r.trace_id, request_id: r.request_id, node })}><bdi>${r.method} ${r.path}</bdi></a>${tenantLabel(r)}</td>
              <td class=${r.status >= 500 || !r.status ? 'failing' : ''}>${r.status || 'broke off'} ${r.code ? html`<small><bdi>${r.code}</bdi></small>` : nothing}
                ${laterFailure(r, failing)}</td>
              <td class="n">${span(r.took_ns / 1e6)}</td><td>${most(r)}</td></tr>`)}</tbody></table>`
    : empty(kind || route || tenant ? 'No such requests in the last 15 minutes.' : keepsAll ? 'No request has come yet.' : 'No request failed or was slow in the last 15 minutes.', tenantHint(filter) || 'They appear here by themselves.')}
        </section>
        <aside><h2>Routes</h2>${routes(status.gateway?.traffic || [], filter)}</aside>
      </div>`
  }
  return { view, close: list.close }
}

const routes = (traffic, filter) => traffic.length ? html`<table class="list">
  ${columns('Route | Rate> | Errors> | p50> | p99>')}
  <tbody>${traffic.map(t => html`<tr><td><a href=${address('requests', { ...filter, route: t.route })} aria-current=${t.route === filter.route ? 'true' : nothing}><bdi>${t.method} ${t.route}</bdi></a></td>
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
