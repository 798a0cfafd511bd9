// The Modules page: each module's methods with their callers, and its topics with their subscribers.
import { address, columns, empty, head, html, many, nothing, refusal, watched } from './parts.js'
import { loadProgram } from './program.js'

/**
 * @typedef {import('./program.js').Method} Method
 * @typedef {import('./program.js').ProgramModule} ProgramModule
 * @typedef {import('./program.js').Topic} Topic
 */

/** @param {URLSearchParams} query @param {() => void} redraw */
export function open(query, redraw) {
  const chosen = query.get('name')
  const program = watched(() => loadProgram(), redraw, undefined, 60)

  function view() {
    if (!program.data) return program.failure('Modules')
    const modules = program.data.modules.filter(module => !chosen || module.name === chosen)
    const back = chosen ? html`<a class="button" href="#/modules">All modules</a>` : nothing
    return html`${head('Modules', html`${back} ${program.tools()}`)}
      ${refusal(program.fault)}
      ${modules.length
        ? modules.map(moduleSection)
        : html`<section class="sheet">${empty(html`The program has no module <bdi>${chosen}</bdi>.`)}</section>`}`
  }
  return { view, close: program.close }
}

/** @param {ProgramModule} module */
function moduleSection({ name, about, routes, methods, topics }) {
  return html`<section class="sheet stack">
    <h2>${name}</h2>
    <p class="soft"><bdi>${about}</bdi>${routes.length ? html` · <a href="#/routes">${many(routes.length, 'route')}</a>` : nothing}</p>
    ${table('Method | Who may call it | Idempotent', methods.map(methodRow))}
    ${table('Topic that it publishes | Subscribers | Watched live by', topics.map(topicRow))}
    ${methods.length || topics.length ? nothing : html`<p class="soft">It has no methods and no topics.</p>`}
  </section>`
}

/** @param {string} headings @param {unknown[]} rows */
function table(headings, rows) {
  return rows.length ? html`<table class="list flow even">${columns(headings)}<tbody>${rows}</tbody></table>` : nothing
}

/** @param {Method} method */
function methodRow(method) {
  const callers = [
    ...method.callers || [],
    ...(method.allowed || []).map(module => `${module} (with the user's rights)`),
    ...(method.granted || []).map(module => `${module} (with an admin's rights)`),
  ]
  return html`<tr>
    <td><code>${method.name}</code></td>
    <td data-name="callers">${callers.join(', ') || 'nobody'}</td>
    <td data-name="idempotent">${method.idempotent ? 'yes' : 'no'}</td>
  </tr>`
}

/** @param {Topic} topic */
function topicRow(topic) {
  const subscribers = topic.subscribers.map((subscriber, i) =>
    html`${i ? ', ' : ''}<a href=${address('events', { subscriber })}>${subscriber}</a>`)
  return html`<tr>
    <td><a href=${address('events', { topic: topic.name })}><code>${topic.name}</code></a></td>
    <td data-name="subscribers">${subscribers.length ? subscribers : 'nobody'}</td>
    <td data-name="watched by">${topic.watchers?.join(', ') || 'nobody'}</td>
  </tr>`
}
