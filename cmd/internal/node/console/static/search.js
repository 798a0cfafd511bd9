// The page for the search field: it finds routes, modules, methods, topics, subscribers, schedules and nodes by a part of their name.
// It finds events and their requests by a whole event key.
import { desk, gateway, get } from './node.js'
import { address, columns, empty, head, html, nothing, refusal, watched } from './parts.js'
import { loadProgram, matchRequest, routeName } from './program.js'
import { runningModules } from './schedules.js'
import { eventsMissing, traceOf } from './timeline.js'

/**
 * @typedef {import('./program.js').Program} Program
 * @typedef {import('./program.js').ProgramModule} ProgramModule
 * @typedef {import('./schedules.js').Cluster} Cluster
 * @typedef {{kind: string, name: string, about: string, link: string}} Result
 */

/** @param {URLSearchParams} query @param {() => void} redraw */
export function open(query, redraw) {
  const text = query.get('text') || ''
  const results = watched(() => search(text), redraw, undefined, 60)
  // Event keys have no index, so the names do not wait for this search.
  const byKey = watched(() => searchEventKey(text), redraw, undefined, 60)

  function view() {
    const title = head(html`Search for <bdi>${text}</bdi>`, nothing)
    if (!results.data) return results.fault && html`${title}${refusal(results.fault)}`
    if (results.data.length === 1 && results.data[0].kind === 'node' && results.data[0].name === text) {
      location.replace(results.data[0].link)
      return undefined
    }
    const found = [...results.data, ...byKey.data?.found || []]
    const nothingFound = byKey.data || byKey.fault ? noResult(text) : html`<p class="soft">Looking for events with this key…</p>`
    return html`${title}${eventsMissing(byKey.fault ? [byKey.fault.message] : byKey.data?.missing)}
      <section class="sheet">${found.length ? resultTable(found) : nothingFound}</section>`
  }
  function close() {
    results.close()
    byKey.close()
  }
  return { view, close }
}

/**
 * Finds the newest events with a key, and the requests that have led to them.
 * @param {string} key
 * @returns {Promise<{found: Result[], missing?: string[]}>}
 */
async function searchEventKey(key) {
  if (!key) return { found: [] }
  /** @type {{items: Entry[], next?: string, missing?: string[]}} */
  const { items, next, missing } = await get('/events/cluster', { key })
  const traceIDs = [...new Set(items.map(traceOf))].filter(Boolean)
  const kept = traceIDs.length ? await keptRequests(key) : []
  const requests = traceIDs.map(id => {
    const request = kept.find(r => r.trace_id === id)
    const tenants = [...new Set(items.filter(e => traceOf(e) === id).map(e => e.tenant))].filter(Boolean)
    return {
      kind: 'request', name: request ? `${request.method} ${request.path}` : `trace ${id}`, link: address('requests', { trace_id: id }),
      about: `${tenants.map(tenant => `tenant ${tenant}, `).join('')}led to ${[...new Set(items.filter(e => traceOf(e) === id).map(e => e.topic))].reverse().join(', ')}`,
    }
  })
  const events = items.map(e => ({
    kind: 'event', name: e.topic, link: address('events', { id: e.id }),
    about: (e.tenant ? `tenant ${e.tenant}, ` : '') + (e.subscriber ? [e.subscriber, e.state, e.reason].filter(Boolean).join(': ') : 'nobody listens'),
  }))
  const older = next ? [{ kind: 'event', name: 'All events with this key', about: '', link: address('events', { key }) }] : []
  return { found: [...requests, ...events, ...older], missing }
}

/** Returns the requests of an event key that a gateway still keeps. @param {string} key @returns {Promise<Kept[]>} */
async function keptRequests(key) {
  try {
    return (await get(desk((await gateway('')).node, '/requests'), { key })).items
  } catch {
    return [] // without a gateway of this release, the results show trace IDs in place of paths
  }
}

/** Returns everything whose name contains the text, the shortest names first. @param {string} text */
async function search(text) {
  /** @type {[Program, Cluster]} */
  const [program, cluster] = await Promise.all([loadProgram(), get('/cluster')])
  const all = [...program.modules.flatMap(listModule), ...listSubscribers(program), ...listProxyRoutes(program), ...listCluster(cluster)]
  const found = all.filter(({ name }) => name.toLowerCase().includes(text.toLowerCase()))
  return found.length ? found.sort((a, b) => a.name.length - b.name.length) : findRouteOfRequest(program, text)
}

/** @param {ProgramModule} module @returns {Result[]} */
function listModule({ name, about, routes, methods, topics }) {
  const link = address('modules', { name })
  return [
    { kind: 'module', name, about, link },
    ...routes.map(route => ({
      kind: 'route', name: routeName(route), about: `of module ${name}`,
      link: address('routes', { asked: `${route.method.replace('*', 'GET')} ${route.path}` }),
    })),
    ...methods.map(method => ({ kind: 'method', name: method.name, about: `of module ${name}`, link })),
    ...topics.map(topic => ({
      kind: 'topic', name: topic.name, about: `from module ${name} to ${topic.subscribers.join(', ') || 'no subscriber'}`,
      link: address('events', { topic: topic.name }),
    })),
  ]
}

/** @param {Program} program @returns {Result[]} */
function listSubscribers(program) {
  const topics = program.modules.flatMap(module => module.topics)
  return [...new Set(topics.flatMap(topic => topic.subscribers))].map(name => ({
    kind: 'subscriber', name, link: address('events', { subscriber: name }),
    about: `of ${topics.filter(topic => topic.subscribers.includes(name)).map(topic => topic.name).join(', ')}`,
  }))
}

/** @param {Program} program @returns {Result[]} */
function listProxyRoutes(program) {
  return program.proxyRoutes.filter(route => !route.own).map(route => ({
    kind: 'route', name: `${route.name} ${route.path}`, about: 'of the configuration', link: '#/routes',
  }))
}

/** Lists the nodes and the schedules. @param {Cluster} cluster @returns {Result[]} */
function listCluster(cluster) {
  const schedules = runningModules(cluster).flatMap(module => module.schedules || [])
  return [
    ...cluster.nodes.map(({ node, status }) => ({
      kind: 'node', name: node, link: address('nodes', { node }),
      about: status ? `runs ${status.modules.map(module => module.name).join(', ') || 'no module'}` : 'does not respond',
    })),
    ...schedules.map(({ name, cron }) => ({ kind: 'schedule', name, about: cron, link: '#/schedules' })),
  ]
}

/**
 * Finds the route for a text such as "/orders/7" or "POST /orders/7/cancel", which is not a part of the route's name.
 * @param {Program} program @param {string} text
 * @returns {Promise<Result[]>}
 */
async function findRouteOfRequest(program, text) {
  const [, method = 'GET', path] = text.match(/^(?:([a-z]+)\s+)?(\/\S*)$/i) || []
  if (!path) return []
  if (!program.api) throw new Error('Paths cannot be searched, because no gateway of this release responds.')
  const { route, proxy_route: proxyRoute, refusal: reason, near = [] } = await matchRequest(program, method, path)
  if (reason?.startsWith('405')) return near.map(name => routeResult(name, name.split(' ')[0], path))
  const name = route ? routeName(route) : proxyRoute && `${proxyRoute.name} ${proxyRoute.path}`
  return name ? [routeResult(name, method, path)] : []
}

/** @param {string} name @param {string} method @param {string} path @returns {Result} */
function routeResult(name, method, path) {
  const asked = `${method} ${path}`
  return { kind: 'route', name, about: `takes ${asked}`, link: address('routes', { asked }) }
}

/** @param {Result[]} results */
function resultTable(results) {
  return html`<table class="list flow">${columns('Name | Kind | About')}<tbody>${results.map(({ kind, name, about, link }) => html`<tr>
    <td><a href=${link}><bdi>${name}</bdi></a></td><td>${kind}</td><td class="soft"><bdi>${about}</bdi></td>
  </tr>`)}</tbody></table>`
}

/** @param {string} text */
function noResult(text) {
  return empty(html`Nothing matches <bdi>${text}</bdi>.`,
    'You can search for a path, module, method, topic, subscriber, schedule or node, and for a whole event key, trace ID or event ID.')
}
