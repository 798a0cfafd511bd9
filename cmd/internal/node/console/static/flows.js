// The Flows page: the runs of all nodes with their steps, and buttons that repair a run.
import { desk, get, mayChange } from './node.js'
import { act, address, at, columns, command, empty, filterField, filterOf, head, html, incomplete, nothing, only, quoted, refusal, repeat, tabs, watched } from './parts.js'
import { owner, ownerFlag, tenantFilter, tenantHint, tenantLabel } from './tenants.js'

/**
 * @typedef {{kind: string, name?: string, status: string, attempts?: number, error?: string, began: string, due?: string,
 *   final?: boolean, paused?: boolean}} Step
 * @typedef {{step: number, part: string, json?: string, omitted?: string}} Value
 * @typedef {{flow: string, key: string, tenant?: string, status: string, since: string, started: string, deadline?: string, problem?: string,
 *   error?: string, steps: Step[], values?: Value[], values_withheld?: string, node: string}} Run Commands go to its node.
 * @typedef {Record<string, string | undefined>} Filter
 */

const maxRuns = 100
/** The statuses of runs, in the order of the list. */
const statuses = ['parked', 'undoing', 'running', 'waiting', 'undone', 'dropped', 'done']
/** @type {Record<string, string>} */
const statusClasses = { done: 'ready', failed: 'failing', undoing: 'retrying' }

/** @param {Run} run */
const runID = run => `${run.flow} ${run.key}\n${run.tenant}`

/** @param {URLSearchParams} query @param {() => void} redraw */
export function open(query, redraw) {
  const filter = filterOf(query, ['flow', 'key', 'status', 'tenant'])
  /** The runs whose steps are shown. @type {Map<string, Run>} */
  const opened = new Map()
  const page = watched(() => load(filter, opened), redraw)
  /** @type {Element | null} */
  let focused = null

  /** @param {Run} run */
  function toggle(run) {
    if (!opened.delete(runID(run))) opened.set(runID(run), run)
    redraw()
    if (opened.has(runID(run))) page.refresh()
  }
  function view() {
    focused = document.activeElement
    if (!page.data) return page.failure('Flows')
    const { runs, hasMore, problems } = page.data
    return html`${head('Flows', page.tools())}
      ${refusal(page.fault)}
      ${incomplete(problems)}
      <section class="sheet stack">${filterForm(filter)}
        ${runs.length ? html`<table class="list flow runs">${columns('Key | Flow | Status | Since | Details | Actions')}
          ${repeat(runs, runID, (/** @type {Run} */ run) => runRows(run, opened.has(runID(run)), toggle, page.refresh, filter.tenant))}</table>`
          : Object.values(filter).some(Boolean) ? empty('No run matches.', html`${tenantHint(filter)} <a href="#/flows">Show all runs</a>`)
            : empty('No flow has a run.', 'A flow is work in steps that either finishes or is undone. Modules declare it with modules.Flow.')}
        ${hasMore ? html`<p class="soft">There are more runs. Use a filter, or ${command(`holon flows ls --limit 1000${filter.tenant ? ownerFlag(filter) : ''}`)}</p>` : nothing}
      </section>${only()}`
  }
  /** Restores the focus, which a row loses when it moves in the list. */
  function drawn() {
    if (document.activeElement === document.body && focused instanceof HTMLElement) focused.focus({ preventScroll: true })
  }
  return { view, drawn, close: page.close }
}

/** Loads the first runs that match, and the opened runs even if they no longer do. @param {Filter} filter @param {Map<string, Run>} opened */
async function load(filter, opened) {
  /** @type {{nodes: {node: string}[]}} */
  const { nodes } = await get('/members')
  /** @type {Set<string>} */
  const problems = new Set()
  let hasMore = false
  /** @param {string} node @param {Filter} query @returns {Promise<Run[]>} */
  const ask = (node, query) => get(desk(node, '/flows'), { ...query, limit: maxRuns }).then(reply => {
    hasMore ||= Boolean(reply.more)
    return reply.items.map((/** @type {Run} */ run) => ({ ...run, node }))
  }, fault => {
    problems.add(`Node ${node} did not list its runs: ${fault.message}`)
    return []
  })
  const all = merge(await Promise.all(nodes.map(({ node }) => ask(node, filter))))
  const first = all.slice(0, maxRuns)
  const missing = [...opened.values()].filter(run => !first.some(listed => runID(listed) === runID(run)))
  const kept = await Promise.all(missing.map(({ node, flow, key, tenant }) => ask(node, { flow, key, tenant })))
  const runs = await Promise.all(merge([first, ...kept]).map(run => opened.has(runID(run)) ? withValues(run) : run))
  return { runs, hasMore: hasMore || all.length > maxRuns, problems: [...problems] }
}

/** @param {Run} run @returns {Promise<Run>} */
const withValues = run => get(desk(run.node, '/flows/run'), { flow: run.flow, key: run.key, ...owner(run) }).then(
  reply => ({ ...reply, node: run.node }),
  fault => ({ ...run, values_withheld: fault.message }))

/** Sorts the runs and keeps each once, because the replicas of a module list the same runs. @param {Run[][]} lists */
const merge = lists => [...new Map(lists.flat().map(run => [runID(run), run])).values()]
  .sort((a, b) => statuses.indexOf(a.status) - statuses.indexOf(b.status) || Date.parse(b.since) - Date.parse(a.since))

/** @param {Filter} filter */
const filterForm = filter => html`<div class="ask">
  ${tabs('Status', ['', 'failing', ...statuses].map(status => [status || 'all', address('flows', { ...filter, status })]), filter.status || 'all')}
  ${filterField('Whole key', 'flows', filter, 'key')}${tenantFilter('flows', filter)}
  ${filter.flow ? html`<p>only <code>${filter.flow}</code> <a href=${address('flows', { ...filter, flow: '' })}>all flows</a></p>` : nothing}
</div>`

/** @param {string} verb @param {Run} run */
const commandLine = (verb, { node, flow, key, tenant }) =>
  `holon flows ${verb} --node ${quoted(node)}${ownerFlag({ tenant })} ${key.startsWith('-') ? '-- ' : ''}${quoted(flow)} ${quoted(key)}`

/** @param {string} status */
const statusLabel = status => html`<span class="state ${statusClasses[status] || status}">${status}</span>`

/** Reports whether a step has failed, and will be tried again. @param {Step} [step] */
const isFailing = step => Boolean(step?.error) && !step?.paused && (step?.status === 'waiting' || step?.status === 'running')

/** Returns the step that a run is at, unless the run has stopped there. @param {Run} run */
const openStep = run => run.status === 'dropped' || run.problem ? undefined : run.steps.find(s => s.status === 'running' || s.status === 'waiting')

/** @param {Run} run @param {boolean} isOpen @param {(run: Run) => void} toggle @param {() => void} refresh @param {string} tenant */
function runRows(run, isOpen, toggle, refresh, tenant) {
  const step = openStep(run)
  return html`<tbody><tr>
    <td><button type="button" class="quiet" aria-expanded=${isOpen} @click=${() => toggle(run)}><bdi>${run.key}</bdi></button>${tenantLabel(run)}</td>
    <td><a href=${address('flows', { flow: run.flow, tenant })}>${run.flow}</a></td>
    <td>${statusLabel(isFailing(step) && run.status !== 'undoing' ? 'failing' : run.status)}</td>
    <td data-name="since">${at(run.since)}</td>
    <td>${run.problem ? html`<p class="failing">${run.status === 'parked' ? 'Parked' : 'Waits'} because <bdi>${run.problem}</bdi></p>` : nothing}
      ${isOpen && /resume.*--force/.test(run.problem ?? '') ? html`<p>To go on with the running code, which neither repeats nor undoes the steps
        that it lacks: ${command(commandLine('resume --force', run))}</p>` : nothing}
      ${step ? html`<p class=${isFailing(step) ? 'failing' : ''}><bdi>${step.kind} ${step.name}${step.error ? `: ${step.error}` : ''}</bdi></p>` : nothing}
      ${run.error ? html`<p class="soft">Reason to undo: <bdi>${run.error}</bdi></p>` : nothing}</td>
    <td><div class="buttons" role="group" aria-label="Actions for ${run.key}">${actions(run, refresh)}</div></td>
  </tr>${isOpen ? html`<tr class="run-steps"><td colspan="6"><div>${stepTable(run)}</div></td></tr>` : nothing}</tbody>`
}

/** @param {Run} run */
function stepTable(run) {
  const { key, started, deadline, steps, values = [], values_withheld: withheld } = run
  /** @param {number} step 0 for the run itself */
  const valuesOf = step => values.filter(value => value.step === step).map(value =>
    html`<p><span class="soft">${value.part}</span> ${value.omitted || html`<code>${value.json}</code>`}</p>`)
  return html`<p class="soft">Started ${at(started)}. ${deadline ? html`Deadline ${at(deadline)}.` : 'No deadline.'}</p>
    ${withheld ? html`<p class="soft">No input and results: ${mayChange() ? withheld : html`open this page with ${command('holon console')}`}</p>` : valuesOf(0)}
    ${steps.length ? html`<table class="list flow" aria-label="Steps of ${key}">${columns('Kind | Step | Status | Attempts | Began | Due | Last error | Values')}
      <tbody>${steps.map((step, i) => html`<tr>
        <td>${step.kind}</td><td><bdi>${step.name}</bdi></td><td>${statusLabel(step === openStep(run) && isFailing(step) ? 'failing' : step.status)}</td>
        <td data-name=${step.attempts ? 'attempts' : nothing}>${step.attempts}</td><td data-name="began">${at(step.began)}</td>
        <td data-name=${step.due ? 'due' : nothing}>${step.due && at(step.due)}</td><td><bdi>${step.error}</bdi></td>
        <td>${valuesOf(i + 1)}</td>
      </tr>`)}</tbody></table>` : html`<p>The run has reached no step.</p>`}`
}

/** Reports whether a run can be canceled. In a final step, it must be parked first. @param {Run} run */
function mayCancel({ status, error, steps }) {
  const finalSteps = steps.filter(step => step.final)
  const isPastFinalStep = finalSteps.some(step => step.status === 'done' || step.status === 'skipped')
  return !error && !isPastFinalStep && (status === 'parked' || !finalSteps.length)
}

/** @param {Run} run @param {() => void} refresh */
function actions(run, refresh) {
  const { flow, key, node, status, error, steps } = run
  /** @param {string} verb @param {string} label @param {string} about @param {string} result */
  const button = (verb, label, about, result) => act({
    label: `${label}…`, title: html`${label} <bdi>${key}</bdi> of ${flow}?${tenantLabel(run)}`, about, path: desk(node, `/flows/${verb}`), body: { flow, key, ...owner(run) },
    command: commandLine(verb, run),
    done: () => `The run is ${result}.`, then: refresh,
  })
  if (status === 'done') return nothing
  if (status === 'undone' || status === 'dropped') {
    return button('restart', 'Restart', 'The run starts again with its input and new idempotency keys. It repeats every effect that was not undone.', 'restarted')
  }
  const isParked = status === 'parked'
  const awaitsRetry = steps.some(step => step.status === 'waiting' && step.attempts)
  return [
    isParked || awaitsRetry
      ? button('resume', 'Resume', `The run goes on with its ${error ? 'undos' : 'steps'} now, and gets all its retries again.`, 'resumed') : nothing,
    awaitsRetry && !isParked
      ? button('park', 'Park', 'The run makes no further attempt until you resume, cancel or drop it.', 'parked') : nothing,
    !mayCancel(run) ? nothing : button('cancel', 'Cancel run',
      'The run takes no further step, and its undos run in reverse order. A step that has no undo keeps any effect that it had.', 'canceled'),
    isParked ? button('drop', 'Drop', 'The run ends for good, with no further step or undo. You must repair its effects yourself.', 'dropped') : nothing,
  ]
}
