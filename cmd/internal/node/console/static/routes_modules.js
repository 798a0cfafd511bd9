// Two parts of the Routes page: the routes that modules declare, and the form that finds the route of a request.
import { address, columns, command, empty, html, nothing, quoted, refusal } from './parts.js'
import { locateGateway, matchRequest, nodesOfModule, routeName } from './program.js'

/**
 * @typedef {import('./program.js').ModuleRoute} ModuleRoute
 * @typedef {import('./program.js').Program} Program
 * @typedef {import('./program.js').ProxyRoute} ProxyRoute
 * @typedef {import('./program.js').RequestMatch} RequestMatch
 */

/** Lists the routes of all modules. @param {Program} program */
export function moduleRoutes(program) {
  if (!program.api) {
    return html`<section class="sheet stack"><h2>Declared by modules</h2>
      ${empty('The gateway runs an older release, which does not list these routes.', command('holon describe'))}</section>`
  }
  const rows = program.modules.flatMap(module => module.routes.map(route => routeRow(module.name, route)))
  return html`<section class="sheet stack"><h2>Declared by modules</h2>${docsLink(program)}
    ${rows.length
      ? html`<table class="list flow">${columns('Route | Module | Who may | Send')}<tbody>${rows}</tbody></table>`
      : empty('No module has a route.')}
  </section>`
}

/** @param {Program} program */
function docsLink(program) {
  if (!program.api?.serves_docs) return html`<p class="soft">The gateway serves no API docs, because <code>gateway.docs</code> is off.</p>`
  const { origin, problem } = locateGateway(program)
  if (!origin) return html`<p class="soft">The API docs are at <code>/docs</code>. There is no link, because ${problem}.</p>`
  return html`<p>API docs: <a href="${origin}/docs/" target="_blank">${origin}/docs/</a></p>`
}

/** @param {string} module @param {ModuleRoute} route */
function routeRow(module, route) {
  const method = route.method === '*' ? 'GET' : route.method
  return html`<tr>
    <td><code>${routeName(route)}</code></td>
    <td data-name="module">${moduleLink(module)}</td>
    <td>${describeAccess(route)}</td>
    <td><a href=${address('try', { method, path: route.path })} aria-label="Try ${routeName(route)}">Try</a></td>
  </tr>`
}

/** @param {string} name */
const moduleLink = name => html`<a href=${address('modules', { name })}>${name}</a>`

/** Says who may use a route, in the words of `holon describe`. @param {ModuleRoute} route */
function describeAccess(route) {
  const key = route.keyed ? ', takes Idempotency-Key' : ''
  if (route.public) return `${route.knows ? 'sign-in optional' : 'public'}${key}`
  return `${route.roles ? `role ${route.roles.join(' or ')}` : 'signed in'}${key}`
}

/**
 * Returns a function that draws the form "Where does … go?" with its answer.
 * @param {string} question a method and a path to answer at once, or ''
 * @param {() => void} redraw
 */
export function routeFinder(question, redraw) {
  /** @type {unknown} */
  let answer = nothing
  let isFirstDraw = true
  let questionCount = 0

  /** @param {Program} program @param {string} text */
  async function ask(program, text) {
    const number = ++questionCount
    const words = text.trim().split(/\s+/)
    const [method, path] = words.length > 1 ? [words[0], words.slice(1).join('%20')] : ['GET', words[0]]
    const result = await matchRequest(program, method, path).then(match => describeMatch(program, match, path), refusal)
    if (number !== questionCount) return // a newer question was asked meanwhile
    answer = result
    redraw()
  }

  return (/** @type {Program} */ program) => {
    if (!program.api) return nothing
    if (isFirstDraw && question) ask(program, question)
    isFirstDraw = false
    const submit = (/** @type {SubmitEvent} */ event) => {
      event.preventDefault()
      ask(program, String(new FormData(/** @type {HTMLFormElement} */ (event.target)).get('request')))
    }
    return html`<section class="sheet">
      <form class="ask" @submit=${submit}>
        <label>Where does
          <input class="request" name="request" .value=${question} placeholder="GET /path" required spellcheck="false"> go?</label>
        <button>Find the route</button>
      </form>
      <div class="stack answer" role="status">${answer}</div>
    </section>`
  }
}

/** @param {Program} program @param {RequestMatch} match @param {string} target the path or the whole URL that was asked for */
function describeMatch(program, match, target) {
  const request = html`<code>${match.method} ${match.path}</code>`
  const host = URL.canParse(target) ? ` --host ${quoted(new URL(target).host)}` : ''
  const explain = html`<p class="soft">More in a terminal:
    ${command(`holon explain ${quoted(match.method)} ${quoted(match.path)}${host}`)}</p>`
  if (match.proxy_route) return html`<p>${request} goes to ${describeProxyRoute(program, match.proxy_route)}</p>${explain}`
  if (match.route && match.module) {
    return html`<p>${request} goes to route <code>${routeName(match.route)}</code> of ${describeModule(program, match.module)}
      Who may: ${describeAccess(match.route)}.</p>${explain}`
  }
  return html`<p>No route takes ${request}: ${match.refusal}.</p>
    ${match.near ? html`<p>Similar routes: <code>${match.near.join(', ')}</code></p>` : nothing}`
}

/** @param {Program} program @param {ProxyRoute} route */
function describeProxyRoute(program, route) {
  if (route.own) return html`the handler for <code>${route.path}</code> of ${describeModule(program, route.name)}`
  const name = html`route <bdi>${route.name}</bdi> of the configuration`
  if (route.module) return html`${name}, and from there to ${describeModule(program, route.module)}`
  if (!route.instances?.length) return html`${name}, which has no instance: <bdi class="failing">${route.why}</bdi>`
  return html`${name}, and from there to <bdi>${route.instances.map(instance => instance.address).join(' or ')}</bdi>.`
}

/** Names a module and the nodes that run it, as the end of a sentence. @param {Program} program @param {string} module */
function describeModule(program, module) {
  const nodes = nodesOfModule(program, module)
  if (!nodes.length) return html`module ${moduleLink(module)}, which <span class="failing">runs on no node</span>.`
  const place = nodes.length > 3 ? `${nodes.length} nodes` : `${nodes.length > 1 ? 'nodes' : 'node'} ${nodes.join(', ')}`
  return html`module ${moduleLink(module)}, which runs on <bdi>${place}</bdi>.`
}
