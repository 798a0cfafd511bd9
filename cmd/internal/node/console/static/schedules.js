// The Schedules page: the schedules and the pending timers of all nodes, each with a button that runs it now.
import { desk, get } from './node.js'
import { act, address, at, columns, command, empty, head, html, incomplete, nothing, only, quoted, refusal, repeat, span, watched } from './parts.js'
import { owner, ownerFlag, tenantFilter, tenantHint, tenantLabel } from './tenants.js'

/**
 * @typedef {{name: string, cron: string, zone?: string, next?: string, began?: string, ended?: string, fault?: string,
 *   retry?: {at?: string, paused?: boolean}}} Schedule
 * @typedef {{topic: string, key: string, tenant?: string, due: string, node: string}} Timer
 * @typedef {{name: string, schedules?: Schedule[], later?: {waiting: number}}} ModuleStatus
 * @typedef {{version: string, ready: boolean, modules: ModuleStatus[], faults?: Record<string, string>}} NodeStatus
 * @typedef {{asked: string, nodes: {node: string, fault?: string, status?: NodeStatus}[]}} Cluster
 * @typedef {ModuleStatus & {nodes: string[]}} RunningModule Commands go to the first of its nodes.
 */

const maxTimers = 50

/** @param {URLSearchParams} query @param {() => void} redraw */
export function open(query, redraw) {
  const tenant = query.get('tenant') || ''
  const page = watched(() => load(tenant), redraw)

  function view() {
    if (!page.data) return page.failure('Schedules')
    const { modules, timers, problems } = page.data
    return html`${head('Schedules', page.tools())}
      ${refusal(page.fault)}
      ${incomplete(problems)}
      <section class="sheet stack"><h2>Schedules</h2>${scheduleTable(modules, page.refresh, tenant)}</section>
      <section class="sheet stack"><h2>Timers</h2>${tenantFilter('schedules', { tenant })}${timerTable(timers, page.refresh, tenant)}</section>
      ${only()}`
  }
  return { view, close: page.close }
}

/** @param {string} tenant */
async function load(tenant) {
  /** @type {Cluster} */
  const cluster = await get('/cluster')
  const modules = runningModules(cluster)
  const { timers, problems } = await loadTimers(modules, tenant)
  return { modules, timers, problems: [...nodeProblems(cluster), ...problems] }
}

/**
 * Returns each module that has schedules or timers once, sorted by name. The replicas of a module share one database, so any of them
 * has the whole state.
 * @param {Cluster} cluster
 */
export function runningModules(cluster) {
  const ownVersion = cluster.nodes.find(({ node }) => node === cluster.asked)?.status?.version
  /** Prefers this node, then ready nodes, then nodes of this release. @param {Cluster['nodes'][0]} report */
  const rank = ({ node, status }) => node === cluster.asked ? 0 : 1 + (status?.ready ? 0 : 2) + (status?.version === ownVersion ? 0 : 1)
  /** @type {Map<string, RunningModule>} */
  const byName = new Map()
  for (const { node, status } of [...cluster.nodes].sort((a, b) => rank(a) - rank(b))) {
    for (const module of status?.modules.filter(m => m.schedules || m.later) || []) {
      const first = byName.get(module.name) || { ...module, nodes: [] }
      byName.set(module.name, { ...first, nodes: [...first.nodes, node] })
    }
  }
  return [...byName.values()].sort((a, b) => a.name.localeCompare(b.name))
}

/** Names the nodes and modules that may not have reported their schedules and timers. @param {Cluster} cluster */
function nodeProblems(cluster) {
  return cluster.nodes.flatMap(({ node, status, fault }) => {
    if (!status) return [`Node ${node} does not respond: ${fault}`]
    const { modules, faults = {} } = status
    return modules.filter(({ name }) => Object.hasOwn(faults, name)).map(({ name }) => `Module ${name} on node ${node}: ${faults[name]}`)
  })
}

/** Returns the nodes to which commands for the modules go, each once. @param {RunningModule[]} modules */
const commandNodes = modules => [...new Set(modules.map(module => module.nodes[0]))]

/** Loads the earliest timers. It loads more than maxTimers if there are more. @param {RunningModule[]} modules @param {string} tenant */
async function loadTimers(modules, tenant) {
  /** @type {Map<string, Timer>} */
  const timers = new Map()
  /** @type {string[]} */
  const problems = []
  const nodes = commandNodes(modules.filter(module => module.later))
  const replies = await Promise.allSettled(nodes.map(node => get(desk(node, '/events/due'), { tenant, limit: maxTimers + 1 })))
  for (const [i, reply] of replies.entries()) {
    if (reply.status === 'rejected') problems.push(`Node ${nodes[i]} did not list its timers: ${reply.reason.message}`)
    else for (const timer of reply.value.items) timers.set(timerID(timer), { ...timer, node: nodes[i] })
  }
  return { timers: [...timers.values()].sort((a, b) => Date.parse(a.due) - Date.parse(b.due)), problems }
}

/** @param {Timer} timer */
const timerID = timer => `${timer.topic} ${timer.key}\n${timer.tenant}`

/** @param {string} node */
const nodeLink = node => html`<a href=${address('nodes', { node })}><bdi>${node}</bdi></a>`

/** @param {RunningModule[]} modules @param {() => void} refresh @param {string} tenant */
function scheduleTable(modules, refresh, tenant) {
  const rows = modules.flatMap(module => (module.schedules || []).map(schedule => ({ module, schedule })))
  if (!rows.length) return empty('No running module has a schedule.')
  return html`<table class="list flow">${columns('Schedule | Module | When | Last run | Next run | Action')}
    <tbody>${repeat(rows, (/** @type {typeof rows[0]} */ row) => row.schedule.name, (/** @type {typeof rows[0]} */ row) =>
      scheduleRow(row.module, row.schedule, refresh, tenant))}</tbody></table>`
}

/** @param {RunningModule} module @param {Schedule} schedule @param {() => void} refresh @param {string} tenant */
function scheduleRow(module, schedule, refresh, tenant) {
  const [node, ...replicas] = module.nodes
  return html`<tr>
    <td><span class="state ${schedule.fault && !schedule.retry?.paused ? 'failing' : schedule.ended ? 'ready' : ''}">${schedule.name}</span></td>
    <td>${module.name} <small class="soft">on ${nodeLink(node)}${replicas.length ? ` and ${replicas.length} more` : ''}</small></td>
    <td><code>${schedule.cron}</code> ${schedule.zone}</td>
    <td data-name="last run">${lastRun(schedule)}</td>
    <td data-name="next run">${schedule.next ? dateAndTime(schedule.next) : 'never'}</td>
    <td>${tenant ? html`<span class="soft">It runs for all tenants.</span> <a href="#/schedules">Remove the filter</a>` : runSchedule(schedule.name, node, refresh)}</td>
  </tr>`
}

/** Shows a time, with its year if that is not the current year. @param {string} time */
function dateAndTime(time) {
  const year = new Date(time).getFullYear()
  return html`${at(time)}${year === new Date().getFullYear() ? '' : ` in ${year}`}`
}

/** @param {Schedule} schedule */
function lastRun({ began, ended, fault, retry }) {
  if (!began) return 'never'
  const nextTry = retry?.at ? html`<small class="soft">next try: ${dateAndTime(retry.at)}</small>` : nothing
  if (retry?.paused) return html`${dateAndTime(began)} <small class="waiting">paused: <bdi>${fault}</bdi></small>${nextTry}`
  if (fault) return html`${dateAndTime(began)} <small class="failing">failed: <bdi>${fault}</bdi></small>${nextTry}`
  if (!ended) return html`${dateAndTime(began)} <small class="soft">running</small>`
  const ms = Date.parse(ended) - Date.parse(began) // Date has only whole milliseconds
  return html`${dateAndTime(began)} <small class="soft">done in ${ms < 10 ? 'under 10 ms' : span(ms)}</small>`
}

/** @param {string} name @param {string} node @param {() => void} refresh */
function runSchedule(name, node, refresh) {
  const sameCommand = `holon schedules run ${quoted(name)} --node ${quoted(node)}`
  return act({
    label: 'Run now…', title: `Run ${name} now?`, about: 'Its next run stays as planned.',
    path: desk(node, '/schedules/run'), body: { name }, command: sameCommand,
    done: () => `${name} has started. The list shows the result.`, then: refresh,
  })
}

/** @param {Timer[]} timers @param {() => void} refresh @param {string} tenant */
function timerTable(timers, refresh, tenant) {
  if (!timers.length) return empty('No timer is pending.', tenantHint({ tenant }) || 'A timer is an event that a module has stored, to publish it at a later time.')
  return html`<table class="list flow">${columns('Due | Topic | Key | Node | Action')}
    <tbody>${repeat(timers.slice(0, maxTimers), timerID, (/** @type {Timer} */ timer) => timerRow(timer, refresh, tenant))}</tbody></table>
    ${timers.length > maxTimers ? html`<p class="soft">These are the ${maxTimers} earliest timers. For more:
      ${command(`holon events due --limit 1000 --node ${quoted(timers[maxTimers].node)}${tenant ? ownerFlag({ tenant }) : ''}`)}</p>` : nothing}`
}

/** @param {Timer} timer @param {() => void} refresh @param {string} tenant */
function timerRow(timer, refresh, tenant) {
  const { topic, key, due, node } = timer
  const endOfFlags = key.startsWith('-') ? '-- ' : ''
  const runNow = act({
    label: 'Run now…', title: html`Publish ${topic} now?${tenantLabel(timer)}`,
    about: html`The event with key <bdi><code>${key}</code></bdi> is published now, and not again at ${dateAndTime(due)}.`,
    path: desk(node, '/events/due'), body: { topic, key, ...owner(timer) },
    command: `holon events due --now --node ${quoted(node)}${ownerFlag(timer)} ${endOfFlags}${quoted(topic)} ${quoted(key)}`,
    done: () => `${topic} is published now.`, then: refresh,
  })
  return html`<tr>
    <td>${dateAndTime(due)}</td>
    <td><a href=${address('events', { topic, tenant })}>${topic}</a></td>
    <td data-name="key"><bdi><code>${key}</code></bdi>${tenantLabel(timer)}</td>
    <td data-name="node">${nodeLink(node)}</td>
    <td>${runNow}</td>
  </tr>`
}
