// The modules' routes, the routes to services and handlers, and whether their instances take requests.
import { desk, get } from './node.js'
import { act, at, columns, command, empty, head, html, nothing, number, only, quoted, refusal, watched } from './parts.js'
import { loadProgram } from './program.js'
import { moduleRoutes, routeFinder } from './routes_modules.js'

/** @param {URLSearchParams} query */
export function open(query, again) {
  const list = watched(async () => {
    const program = await loadProgram(query.get('node') || '')
    return { ...await get(desk(program.node, '/routes')), node: program.node, program }
  }, again)
  const finder = routeFinder(query.get('asked') || '', again)

  function view() {
    const reload = act({
      label: 'Reload…', title: 'Read the configuration again?', about: 'Changed routes and rate limits are taken over all together, or none when anything is wrong. Requests in progress are not affected.',
      path: desk(list.data?.node, '/routes/reload'), body: {}, command: `holon routes reload --node ${quoted(list.data?.node || '')}`, then: list.refresh,
      done: d => `${(d.added || []).length} added, ${(d.removed || []).length} removed, ${(d.changed || []).length} changed, ${d.same || 0} unchanged.`,
    })
    const tools = html`${reload} ${list.tools()}`
    if (!list.data) return list.failure('Routes')
    const { crowds, items, node, program, pulled = [] } = list.data
    return html`${head('Routes', tools)}
      <p class="soft">As the gateway on node <bdi>${node}</bdi> has them.</p>
      ${refusal(list.fault)}
      ${finder(program)}${items.length ? nothing : moduleRoutes(program)}
      <section class="sheet stack"><h2>To services and handlers</h2>
        ${items.length ? html`<table class="list flow">${columns('Route | Takes | Who may | Goes to | In flight> | Retried> | Refused>')}<tbody>${items.map(r => route(r, pulled))}</tbody></table>`
    : empty('No routes to services.', html`Define them in <code>gateway.routes</code> of the configuration.`)}
      </section>${items.length ? moduleRoutes(program) : nothing}
      <section class="sheet stack" tabindex="0"><h2>Requests at once</h2>
        ${crowds?.length ? html`<table class="list">${columns('Target | In flight> | Limit> | Queued> | Refused>')}
          <tbody>${crowds.map(c => html`<tr><td><bdi>${c.target}</bdi></td><td class="n">${c.in_flight}</td><td class="n">${c.limit || 'any'}</td><td class="n ${c.queued ? 'waiting' : ''}">${c.queued}</td>
            <td class="n ${c.shed ? 'failing' : ''}">${number(c.shed)}</td></tr>`)}</tbody></table>` : empty('No limit is in force.', 'The gateway learns one for each service that it asks, and for itself under overload.')}
      </section>${only()}`
  }
  return { view, close: list.close }
}

function route(r, pulled) {
  const pulls = pulled.filter(p => p.kind === 'route' ? p.name === r.name : r.handler && p.name === r.service)
  const count = (name, n) => html`<td data-name=${name} class="n ${n ? 'waiting' : ''}">${number(n || 0)}</td>`
  const flight = (r.instances || []).reduce((n, i) => n + (i.in_flight || 0), 0)
  return html`<tr><td><bdi>${r.name}</bdi></td><td><bdi>${r.methods?.join(', ') || 'all'} ${r.hosts?.join(', ')}${r.path}</bdi></td><td>${[r.auth, ...r.roles || [], ...r.scopes || []].join(', ')}</td>
    <td>${r.module ? `module ${r.module}` : r.instances?.length ? r.instances.map(instance) : html`<span class="failing">nobody</span> <small><bdi>${r.why}</bdi></small>`}${pulls.map(pull)}</td>
    <td data-name="in flight" class="n">${flight}</td>${count('retried', r.retried)}${count('refused', (r.limited || 0) + (r.shed || 0))}</tr>`
}

const pull = p => html`<p class="reason">Version <bdi>${p.version}</bdi> was pulled at ${at(p.at)}: <bdi>${p.why}</bdi></p>
  ${command(`holon canary retry ${[p.name, p.version].filter(Boolean).map(quoted).join(' ')}`)}`

const instance = i => html`<div><span class="state ${i.breaker === 'closed' && !i.away && !i.last && !i.pulled ? 'ready' : 'failing'}"><bdi>${i.address} ${i.version}</bdi></span>
  ${i.breaker === 'closed' ? nothing : html` breaker ${i.breaker}`}${i.pulled ? ' pulled' : i.away ? ' cannot be reached' : i.last ? ' fails its checks' : ''}${i.failures ? html` <span class="failing">${i.failures} failures</span>` : nothing}</div>`
