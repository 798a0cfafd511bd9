// What runs where, modules and services outside, and why one of them is not ready.
import { get } from './node.js'
import { act, address, age, columns, command, empty, head, html, many, nothing, only, quoted, refusal, repeat, watched } from './parts.js'

const works = i => i.health.status !== 'failing' && i.state !== 'starting' && i.state !== 'stopping'

/** @param {URLSearchParams} query */
export function open(query, again) {
  const chosen = query.get('name') || ''
  const list = watched(async () => {
    const [catalogue, status] = await Promise.all([get('/catalogue'), get('/status')])
    return { services: new Map(catalogue.services.map(s => [s.name, s.instances])), graph: new Map(catalogue.graph.map(v => [v.name, v])), registry: status.registry }
  }, again)

  function view() {
    if (!list.data) return list.fault && html`${list.failure('Services')}<p>This page needs the module registry. <a href="#/">The map</a> shows where modules run.</p>`
    const { graph, registry, services } = list.data
    /** ready walks through what a service depends on. @param {Set<string>} seen @returns {boolean} */
    const ready = (name, seen = new Set()) => seen.has(name) || (services.get(name) || []).some(works) &&
      (graph.get(name)?.depends_on || []).every(need => ready(need, seen.add(name)))
    const names = [...new Set([...services.keys(), ...graph.keys()])].sort()
    return html`${head('Services', list.tools())}
      ${refusal(list.fault)}
      ${registry ? guard(registry, list.refresh) : nothing}
      <div class="beside"><section class="sheet">
        ${names.length ? html`<table class="list flow">${columns('Service | Kind | Instances | Depends on | Needed by')}
          <tbody>${repeat(names, n => n, n => {
    const all = /** @type {Instance[]} */ (services.get(n) || [])
    const others = (/** @type {string[]} */ list = []) => list.length ? list.map((o, i) => html`${i ? ', ' : ''}<a href=${address('services', { name: o })}>${o}</a>`) : '–'
    return html`<tr aria-current=${n === chosen ? 'true' : nothing}><td><a class="state ${ready(n) ? 'ready' : 'failing'}" href=${address('services', { name: n })}><bdi>${n}</bdi></a></td>
              <td>${all[0]?.kind || '–'}</td><td class=${all.every(works) && all.length ? '' : 'failing'}>${all.length ? `${all.filter(works).length} of ${all.length} work` : 'none'}</td>
              <td data-name="depends on">${others(graph.get(n)?.depends_on)}</td><td data-name="needed by">${others(graph.get(n)?.needed_by)}</td></tr>`
  })}</tbody></table>` : empty('No services.')}
      </section>
      <aside>${chosen ? html`<div class="head"><h2><bdi>${chosen}</bdi></h2><a class="button quiet" href="#/services">Close</a></div>
        ${ready(chosen) ? html`<p><span class="state ready">ready</span></p>` : html`<h3>Why is it not ready?</h3><ul class="tree">${why(chosen, services, graph, ready, new Set())}</ul>${command(`holon why-not-ready ${quoted(chosen)}`)}`}
        ${(services.get(chosen) || []).map(instance)}` : html`<h2>Leases</h2><p class="soft">Programs outside register with a lease, and renew it while they live. Choose a service to see its instances.</p>`}</aside></div>${registry?.overdue ? only() : nothing}`
  }
  return { view, close: list.close }
}

/** why is a tree of what keeps a service from being ready. @param {Map<string, any>} services @param {Map<string, any>} graph @param {(name: string) => boolean} ready @param {Set<string>} seen @returns {unknown} */
function why(name, services, graph, ready, seen) {
  const all = /** @type {Instance[]} */ (services.get(name) || [])
  const needs = seen.has(name) ? [] : (graph.get(name)?.depends_on || []).filter(n => !ready(n))
  const next = new Set(seen).add(name)
  const faults = all.length === 0 ? ['no instance is running'] : all.filter(i => !works(i)).map(i =>
    html`<bdi>${i.node || i.id}</bdi> is ${i.health.status === 'failing' ? html`failing: <bdi>${i.health.reason}</bdi>` : i.state}`)
  return html`<li><bdi>${name}</bdi> ${faults.map(f => html`<small class="failing">${f}</small> `)}
    ${needs.length ? html`<ul>${needs.map(n => why(n, services, graph, ready, next))}</ul>` : nothing}</li>`
}

/** @param {Instance} i */
const instance = i => html`<section class="instance"><p><span class="state ${works(i) ? 'ready' : 'failing'}"><bdi>${i.node || i.id}</bdi></span> ${i.state} <small class="soft">for ${age(i.since)}</small></p>
  ${i.health.reason ? html`<p class="refusal"><bdi>${i.health.reason}</bdi></p>` : nothing}
  <p class="soft"><bdi>${[i.address, i.version, ...i.tags || []].filter(Boolean).join(' · ')}</bdi>${i.ttl_seconds ? ` · renews within ${i.ttl_seconds} s` : ''}</p></section>`

/** guard says how the leases are, and offers to end those that it keeps. */
const guard = (r, then) => html`<div class="head"><p class="soft">${many(r.leases, 'lease')}${r.overdue ? html`, <span class="failing">${r.overdue} overdue</span>` : ''}${r.learning ? ', and still learning who is there' : ''}.
    ${r.guard_holds ? html`<span class="failing">The registry keeps them, because so many ran out at once.</span>` : nothing}</p>
  ${r.guard_holds || r.overdue ? html`<div>${act({ label: 'Release…', title: 'End the leases that are kept?', about: 'Services whose time is over get no requests any more.', path: '/registry/release', body: {}, command: 'holon registry release', then, done: () => 'The overdue leases have ended.' })}</div>` : nothing}</div>`
