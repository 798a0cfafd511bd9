// Events: what waits for whom, what is stuck and why, and what became of each.
import { inletTable, outletTrouble } from './brokers.js'
import { backlogWithin, maxCounted, scopeOf } from './events_backlog.js'
import { desk, get, mayChange } from './node.js'
import { act, address, age, at, columns, command, empty, filterOf, head, html, many, nothing, only, quoted, refusal, repeat, tabs, watched } from './parts.js'
import { tenantFilter, tenantHint, tenantLabel } from './tenants.js'

const fields = ['id', 'topic', 'key', 'tenant', 'subscriber', 'state', 'since', 'until']
const rowID = r => `${r.id} ${r.subscriber} ${r.replay || ''}`

/** @param {URLSearchParams} query */
export function open(query, again) {
  const filter = filterOf(query, fields)
  /** @type {Entry[]} */
  let older = []
  let next = ''
  const list = watched(async () => {
    const narrow = fields.some(name => filter[name])
    const [all, found] = await Promise.all([get('/events/cluster', narrow ? { limit: 1 } : {}), narrow ? get('/events/cluster', filter) : undefined])
    const { backlog, parked, isPartial } = await backlogWithin(all.backlog || [], filter.id ? {} : filter) // it comes with the first page of everything
    const on = filter.id && found.items[0]?.node
    const event = on && await get(desk(on, `/events/${encodeURIComponent(filter.id)}`))
    if (!older.length) next = (found || all).next
    return { on, event, items: /** @type {Entry[]} */ ((found || all).items), missing: all.missing || [], backlog, isPartial, outlets: all.outlets || [], inlets: all.inlets || [], parked: /** @type {Entry[]} */ (parked) }
  }, again, data => data.items.map(rowID))
  const more = () => get('/events/cluster', { ...filter, before: next }).then(page => {
    older = [...older, ...page.items]
    next = page.next
  }, fault => { list.fault = fault }).then(again)

  function view() {
    if (!list.data) return list.failure('Events')
    const { backlog, event, inlets, isPartial, items, missing, on, outlets, parked } = list.data
    const place = node => ({ node, flag: ` --node ${quoted(node)}` })
    const states = /** @type {[string, string][]} */ (['all', 'waiting', 'running', 'retrying', 'parked', 'delivered'].map(s => [s, address('events', { ...filter, state: s === 'all' ? '' : s })]))
    const known = new Set(items.map(rowID))
    const rows = [...items, ...older.filter(r => !known.has(rowID(r)))]
    const narrowed = fields.filter(name => name !== 'state' && filter[name])
    return html`${head('Events', list.tools())}
      ${refusal(list.fault)}
      ${missing.map(text => html`<p class="refusal">Not all events are here. <bdi>${text}</bdi></p>`)}
      ${filter.id ? detail(event, filter.id, place(on || ''), list.refresh, filter.tenant) : html`<section class="sheet stack"><h2>Subscribers${tenantLabel(filter)}</h2>${subscribers(backlog, parked, outlets, place, list.refresh, scopeOf(filter), isPartial)}
        ${isPartial ? html`<p class="soft">Only the newest ${maxCounted.toLocaleString('en')} deliveries of each state are counted. Choose a subscriber to count only its own.</p>` : nothing}${only()}</section>`}
      ${filter.id || !inlets.length ? nothing : html`<section class="sheet stack"><h2>Inlets</h2>${inletTable(inlets)}</section>`}
      ${filter.id ? nothing : html`<section class="sheet stack">
        <div class="head">${tabs('State', states, filter.state || 'all')}
          ${narrowed.length ? html`<span>only ${narrowed.map(name => html`${name} <code>${filter[name]}</code> `)}<a href=${address('events', { state: filter.state })}>all events</a></span>` : nothing}</div>
        ${tenantFilter('events', filter)}
        ${rows.length ? html`<table class="list flow">${columns('Time | Topic | For | State | Key')}
          <tbody>${repeat(rows, rowID, r => html`<tr><td>${at(r.time)}</td><td><a href=${address('events', { id: r.id, tenant: filter.tenant })}>${r.topic}</a></td>
            <td>${r.subscriber ? html`<a href=${address('events', { subscriber: r.subscriber, state: filter.state, tenant: filter.tenant })}>${r.subscriber}</a>` : nobody}${r.replay ? html`<small class="soft">replay</small>` : nothing}</td>
            <td>${state(r)}</td><td><bdi><code>${r.key}</code></bdi>${tenantLabel(r)}</td></tr>`)}</tbody></table>`
    : empty(filter.state || narrowed.length ? 'No such events.' : 'No events yet.', tenantHint(filter) || (filter.state === 'parked' ? 'Nothing is stuck.' : 'What modules announce is listed here, newest first.'))}
        ${next ? html`<p><button type="button" @click=${more}>Older events</button></p>` : nothing}
      </section>`}`
  }
  return { view, close: list.close }
}

const nobody = html`<span class="soft">nobody listens</span>`

/** @param {Entry} r */
const isFailing = r => r.state === 'retrying' && r.attempts > 0

/** @param {Entry} r */
const state = r => html`<span class="state ${isFailing(r) ? 'failing' : r.state}">${isFailing(r) ? 'failing, retrying' : r.state}</span>${r.attempts ? html`<small class="soft">${many(r.attempts, 'attempt')}</small>` : nothing}
  ${r.reason ? html`<small class=${r.state === 'parked' || isFailing(r) ? 'failing' : 'soft'}><bdi>${r.reason}</bdi></small>` : nothing}`

/** flags are a filter as the verbs take it. @param {Record<string, string | undefined>} filter */
const flags = filter => Object.entries(filter).filter(([, value]) => value).map(([name, value]) => ` --${name} ${quoted(value || '')}`).join('')

/** @typedef {{node: string, flag: string}} Place the node that has the events, and how a verb names it */

/** Says why a subscriber's open deliveries do not go on. An outlet has its own sentence. @param {Backlog} b */
const failureReasons = b => b.subscriber.startsWith('outlet.') ? nothing : html`
  ${b.postponed ? html`<p class="reason failing">${b.postponed.toLocaleString('en')} postponed: <bdi>${b.postpone_reason}</bdi></p>` : nothing}
  ${b.failing && b.retry_reason ? html`<p class="reason failing">${b.failing.toLocaleString('en')} failing: <bdi>${b.retry_reason}</bdi></p>` : nothing}`

/** subscribers is what each has yet to get. What is parked is told with its reasons. @param {Backlog[]} backlog @param {Entry[]} parked @param {Outlet[]} outlets @param {(node: string) => Place} place */
function subscribers(backlog, parked, outlets, place, then, scope, isPartial) {
  if (!backlog.length) return empty('No module subscribes to events.')
  return html`<table class="list flow">${columns('Subscriber | Publisher | Waiting> | Failing> | Oldest> | Parked> | Why')}
    <tbody>${repeat(backlog, b => `${b.module} ${b.subscriber}`, b => {
    /** @type {Map<string, number>} */
    const reasons = new Map()
    for (const r of parked) if (r.subscriber === b.subscriber && r.topic.startsWith(`${b.module}.`)) reasons.set(r.reason || 'unknown', (reasons.get(r.reason || 'unknown') || 0) + 1)
    const filter = { subscriber: b.subscriber, state: 'parked', ...scope }
    const there = place(b.node)
    const waiting = b.open - (b.failing || 0)
    // The filter also takes what other modules of the node have parked for this subscriber.
    const taken = backlog.reduce((n, o) => o.node === b.node && o.subscriber === b.subscriber ? n + o.parked : n, 0)
    return html`<tr><td><a href=${address('events', { subscriber: b.subscriber, ...scope })}>${b.subscriber}</a></td><td>${b.module} <small class="soft">on <bdi>${b.node}</bdi></small></td>
      <td data-name="waiting" class="n ${waiting ? 'waiting' : ''}">${waiting.toLocaleString('en')}</td>
      <td data-name="failing" class="n">${b.failing ? html`<a class="failing" href=${address('events', { ...filter, state: 'retrying' })}>${b.failing.toLocaleString('en')}</a>` : 0}</td>
      <td data-name="oldest" class="n">${b.oldest && b.open ? age(b.oldest) : '–'}</td>
      <td data-name="parked" class="n">${b.parked ? html`<a class="failing" href=${address('events', filter)}>${b.parked.toLocaleString('en')}</a>` : 0}</td>
      <td>${outletTrouble(outlets.find(o => `outlet.${o.name}` === b.subscriber && o.module === b.module))}${failureReasons(b)}${[...reasons].sort((x, y) => y[1] - x[1]).slice(0, 5).map(([reason, n]) => html`<p class="reason">${n} × <bdi>${reason}</bdi></p>`)}
        ${b.parked ? html`<div class="buttons">${retry(filter, taken, there, then, isPartial)} ${drop(filter, taken, there, then, isPartial)}</div>${command(`holon events retry${flags(filter)}${there.flag}`)}` : nothing}</td></tr>`
  })}</tbody></table>`
}

/** @param {Record<string, string>} filter @param {Place} there */
const retry = (filter, n, there, then, isPartial = false) => act({
  label: `Retry ${n === 1 ? 'it' : n.toLocaleString('en')}`, title: html`Retry ${isPartial ? 'at least ' : ''}${many(n, 'delivery', 'deliveries')}?${tenantLabel(filter)}`,
  about: 'They are tried at once. What fails again is parked again. An event that a later one of its key has overtaken stays parked.', path: desk(there.node, '/events/retry'), body: filter, command: `holon events retry${flags(filter)}${there.flag}`, then,
  done: r => r.count ? `${many(r.count, 'delivery is', 'deliveries are')} due at once.` : 'There was nothing left to retry.',
})

/** @param {Record<string, string>} filter @param {Place} there */
const drop = (filter, n, there, then, isPartial = false) => act({
  label: 'Drop…', title: html`Drop ${isPartial ? 'at least ' : ''}${many(n, 'delivery', 'deliveries')}?${tenantLabel(filter)}`, typed: String(n),
  about: html`These facts are lost to <strong>${filter.subscriber}</strong>, and its data may stay wrong. The events stay in the log, and a replay can still deliver them.`,
  path: desk(there.node, '/events/drop'), body: filter, command: `holon events drop${flags(filter)}${there.flag}`, then, done: r => `${many(r.count, 'delivery is', 'deliveries are')} dropped.`,
})

/** @param {{id: string, subscriber: string}} filter @param {Place} there @param {() => void} then */
const cancel = (filter, there, then) => act({
  label: 'End the job…', title: `End the job of ${filter.subscriber}?`, about: 'Its context ends within 2 s, and the event is parked.',
  path: desk(there.node, '/events/cancel'), body: filter, then,
  command: `holon events cancel ${filter.id}${flags({ subscriber: filter.subscriber })}${there.flag}`,
  done: r => r.count ? 'The job is being canceled.' : 'The job is no longer running.',
})

/** detail is one event, its deliveries and what caused it. @param {Place} there */
function detail(e, id, there, refresh, tenant) {
  const back = html`<a class="button" href=${address('events', { tenant })}>All events</a>`
  if (!e) return html`<section class="sheet">${head('Event', back)}${empty('No node that answers has an event with this id.', html`<a href=${address('search', { text: id })}>Look for it as a key</a>`)}</section>`
  const trace = e.trace?.split('-')[1]
  return html`<section class="sheet stack"><div class="head"><h2>${e.topic}</h2>${back}</div>
    <dl class="facts"><div><dt>Time</dt><dd>${at(e.time)}</dd></div><div><dt>Key</dt><dd><code>${e.key}</code>${tenantLabel(e)}</dd></div><div><dt>Id</dt><dd><code>${e.id}</code></dd></div><div><dt>Node</dt><dd><bdi>${there.node}</bdi></dd></div>
      ${trace ? html`<div><dt>Request</dt><dd><a href=${address('requests', { trace_id: trace })}><code>${trace}</code></a></dd></div>` : nothing}
      ${e.cause?.startsWith('inlet ') ? html`<div><dt>Received by</dt><dd><bdi>${e.cause}</bdi></dd></div>`
    : e.cause ? html`<div><dt>Caused by</dt><dd><a href=${address('events', { id: e.cause })}><code>${e.cause}</code></a></dd></div>` : nothing}</dl>
    ${e.deliveries.length ? html`<table class="list">${columns('For | State | Next try | Actions')}<tbody>
      ${e.deliveries.map(d => {
    const filter = { id: e.id, subscriber: d.subscriber }
    const stuck = d.state === 'parked' || d.state === 'retrying'
    return html`<tr><td>${d.subscriber || nobody}</td><td>${state(d)}</td><td>${d.due ? at(d.due) : '–'}</td>
        <td><div class="buttons">${stuck ? html`${retry(filter, 1, there, refresh)} ${drop(filter, 1, there, refresh)}` : d.state === 'running' ? cancel(filter, there, refresh) : d.subscriber ? replay(filter, there, refresh) : nothing}</div></td></tr>`
  })}</tbody></table>` : nothing}
    ${e.data ? html`<details><summary>Payload</summary><pre>${JSON.stringify(e.data, null, 2)}</pre></details>` : html`<p class="soft">${mayChange() ? e.data_withheld : html`Its payload is shown to who opens this page with ${command('holon console')}`}</p>`}
  </section>`
}

/** @param {{id: string, subscriber: string}} filter @param {Place} there */
const replay = (filter, there, then) => act({
  label: 'Replay…', title: `Tell ${filter.subscriber} of it again?`, about: html`${filter.subscriber} hears this event once more, although it has had its effect.`,
  path: desk(there.node, '/events/replay'), body: filter, command: `holon events replay${flags(filter)}${there.flag}`, then,
  done: r => r.count ? `It goes to ${filter.subscriber} again, as replay ${r.replay}.` : 'The log does not have it any more.',
})
