// @ts-check
// The page of one request: its outcome, the causes of its failures, its bodies, and its steps on a time line.
import { desk, gateway, get, mayChange } from './node.js'
import { address, at, columns, command, empty, head, html, many, nothing, quoted, refusal, size, span, watched } from './parts.js'
import { expectTenantHeader, tenantLabel } from './tenants.js'

/**
 * These types are the JSON of admin.Timeline.
 * @typedef {{kind: string, name: string, node: string, depth: number, start_ns: number, took_ns: number, from: number, to: number,
 *   remote?: boolean, longest?: boolean, failure?: string, remark?: string, site?: string, event?: string, key?: string,
 *   tenant?: string, parked?: boolean, folded?: boolean, in_trial?: boolean, flow?: string}} Step
 * @typedef {{node: string, in?: string, error: string, site?: string}} Cause
 * @typedef {{type?: string, size: number, text?: string}} KeptBody
 * @typedef {{record: Kept, origin?: string, query?: string, has_token?: boolean, request: KeptBody, response: KeptBody}} Exchange
 * @typedef {{complete: boolean, causes?: Cause[], steps: Step[], exchanges?: Exchange[], withheld?: boolean, dropped?: number,
 *   missing?: string[]}} Timeline
 */

/**
 * A Trace is the reply of GET /requests?trace_id=, with the gateway that was asked and the address of its public port.
 * @typedef {{items: Kept[], keeps_all?: boolean, timeline: Timeline, events?: Entry[], events_missing?: string[], node: string,
 *   publicAddress: string}} Trace
 */

/**
 * Toggles remembers what the reader has opened or closed, by a name for each.
 * @typedef {{has: (name: string) => boolean, flip: (name: string) => void}} Toggles
 */

/** A body of more characters may not fit its box, so it gets a button that shows all of it. */
const shortBodyLength = 160

/** An SQL statement or a log line of more characters can be cut off after one line. */
const shortTextLength = 60

/** The kinds of steps that have no duration. */
const instantKinds = ['log', 'event', 'timer', 'wait', 'run']

/** The page polls often, because an event's handlers may run after the page was opened. */
const pollSeconds = 2

/**
 * Opens the page for the query's trace_id. If the trace has several requests, request_id chooses one.
 * @param {URLSearchParams} query
 * @param {() => void} redraw
 */
export function openRequest(query, redraw) {
  const traceID = query.get('trace_id') || ''
  const poller = watched(() => loadTrace(traceID, query.get('node') || ''), redraw, undefined, pollSeconds)
  let showsAllSQL = false
  const toggleSQL = () => {
    showsAllSQL = !showsAllSQL
    redraw()
  }
  /** @type {Set<string>} */
  const flipped = new Set()
  /** @type {Toggles} */
  const toggles = {
    has: name => flipped.has(name),
    flip(name) {
      if (!flipped.delete(name)) flipped.add(name)
      redraw()
    },
  }

  function view() {
    const tools = html`<a class="button" href="#/requests">All requests</a> ${poller.tools()}`
    const fault = refusal(poller.fault)
    const trace = poller.data
    if (!trace) return poller.fault && html`${head('Request', tools)}${fault}`
    const { items, timeline } = trace
    const request = items.find(r => r.request_id === query.get('request_id')) || items[0]
    const exchange = timeline.exchanges?.find(x => x.record.request_id === request?.request_id)
    const found = request || timeline.steps.length || timeline.causes?.length
    return html`${head(request ? html`<bdi>${request.method} ${request.path}</bdi>${tenantLabel(request)}` : 'Request', tools)}${fault}
      ${timeline.missing?.map(text => html`<p class="refusal">The time line may have gaps: <bdi>${text}</bdi>.</p>`)}
      ${eventsMissing(trace.events_missing)}${failingEvents(trace.events || [], traceID)}
      ${found ? html`${summary(request, traceID, timeline, bodies(exchange, timeline, toggles))}
        ${steps(trace, traceID, showsAllSQL, toggleSQL, toggles)}` : notKept(trace, traceID)}
      ${request ? repeatSection(request, exchange, trace) : nothing}`
  }
  return { view, close: poller.close }
}

/**
 * @param {string} traceID
 * @param {string} node the gateway to ask, or empty for any
 * @returns {Promise<Trace>}
 */
async function loadTrace(traceID, node) {
  const status = await gateway(node)
  const reply = await get(desk(status.node, '/requests'), { trace_id: traceID })
  const publicAddress = (status.addresses.http || '').replace(/^(0\.0\.0\.0|\[::\])?:(?=\d+$)/, '127.0.0.1:')
  return { ...reply, node: status.node, publicAddress }
}

/**
 * @param {Trace} trace
 * @param {string} traceID
 */
function notKept(trace, traceID) {
  const reason = trace.keeps_all ? 'Newer requests have replaced it, or its nodes have restarted.'
    : html`Only failed, slow and refused requests are kept, for 15 minutes. To keep all, start every node with <code>--keep-requests 500</code>.`
  return html`<section class="sheet">${empty(html`No node has a request with trace <code>${traceID}</code>.`, reason)}
    <p><a href=${address('search', { text: traceID })}>Look for it as an event key</a></p></section>`
}

/** Returns the ID in an event's traceparent. @param {Entry} event */
export function traceOf(event) {
  return event.trace?.split('-')[1] || ''
}

/** @param {string[] | undefined} reasons why some nodes' events are unknown */
export function eventsMissing(reasons) {
  return reasons?.map(text => html`<p class="refusal">Events may be missing: <bdi>${text}</bdi></p>`)
}

/**
 * Marks a request in a list if its later work is parked or retrying.
 * @param {Kept} request
 * @param {Entry[]} failing has the parked deliveries first
 */
export function laterFailure(request, failing) {
  const event = failing.find(e => traceOf(e) === request.trace_id)
  return event ? html`<small class=${event.state === 'parked' ? 'failing' : 'waiting'}>${event.topic} is ${event.state}</small>` : nothing
}

/**
 * Shows the deliveries that are parked or retrying now.
 * @param {Entry[]} failing
 * @param {string} traceID
 */
function failingEvents(failing, traceID) {
  if (!failing.length) return nothing
  return html`<section class="sheet stack"><h2>Unfinished work</h2>${failing.map(e => html`
  <div class="cause ${e.state === 'parked' ? 'refusal' : 'waiting'}">
    <p><strong>${e.topic} is ${e.state} for ${e.subscriber}:</strong> <bdi>${e.reason}</bdi></p>
    <p>${traceOf(e) === traceID ? 'It belongs to this request, and has the' : 'It comes from other work with the same'} event key
      <code>${e.key}</code>.</p>
    <div class="buttons"><a class="button" href=${address('events', { id: e.id })}>Open the event</a>
      ${traceOf(e) && traceOf(e) !== traceID
    ? html`<a class="button" href=${address('requests', { trace_id: traceOf(e) })}>Open its time line</a>` : nothing}</div>
  </div>`)}</section>`
}

/**
 * @param {Kept | undefined} request is missing if only the later work of the request is still kept
 * @param {string} traceID
 * @param {Timeline} timeline
 * @param {unknown} shownBodies
 */
function summary(request, traceID, timeline, shownBodies) {
  const causes = timeline.causes || []
  const failedAttempts = timeline.steps.filter(step => step.kind === 'attempt' && step.failure).length
  const failedSteps = timeline.steps.filter(step => (step.kind === 'step' || step.kind === 'undo') && step.failure).length
  return html`<section class="sheet stack">
    ${causes.map(cause)}
    ${request?.why && !causes.length ? html`<p class="refusal"><bdi>${request.why}</bdi></p>` : nothing}
    ${failedAttempts ? html`<p class="waiting">${many(failedAttempts, 'attempt')} to handle its events failed.</p>` : nothing}
    ${failedSteps ? html`<p class="waiting">${many(failedSteps, 'attempt')} of a flow's steps failed.</p>` : nothing}
    <dl class="facts">${request ? facts(request) : fact('Request', 'no longer kept')}${fact('Trace', html`<code>${traceID}</code>`)}</dl>
    ${shownBodies}
  </section>`
}

/** @param {Cause} c */
function cause(c) {
  return html`<div class="refusal cause"><p><strong><bdi>${c.error}</bdi></strong></p>
    <p>in <bdi>${c.in || 'the gateway'}</bdi> on node <bdi>${c.node}</bdi>${c.site ? html`, at <code>${c.site}</code>` : nothing}</p></div>`
}

/**
 * @param {string} name
 * @param {unknown} value
 */
function fact(name, value) {
  return html`<div><dt>${name}</dt><dd>${value}</dd></div>`
}

/** @param {Kept} r */
function facts(r) {
  const failed = r.status >= 500 || !r.status
  return html`${fact('Response', html`<span class=${failed ? 'failing' : ''}>${r.status || 'broke off'} <bdi>${r.code || ''}</bdi></span>`)}
    ${fact('Took', duration(r.took_ns))}${fact('Time', at(r.time))}
    ${fact('Route', html`<a href=${address('requests', { route: r.route, tenant: r.tenant })}><bdi>${r.method} ${r.route}</bdi></a>`)}
    ${r.waited_ns && r.waited_ns > r.took_ns / 10 ? fact('The client sent for', duration(r.waited_ns)) : nothing}
    ${r.subject ? fact('User', html`<code>${r.subject}</code>`) : nothing}`
}

/** @param {number} nanoseconds */
function duration(nanoseconds) {
  return span(nanoseconds / 1e6)
}

/**
 * @param {Trace} trace
 * @param {string} traceID
 * @param {boolean} showsAllSQL
 * @param {() => void} toggleSQL
 * @param {Toggles} toggles
 */
function steps({ timeline, node, keeps_all: keepsAll }, traceID, showsAllSQL, toggleSQL, toggles) {
  const folded = timeline.steps.filter(step => step.kind === 'sql' && step.folded && !step.in_trial).length
  const shown = timeline.steps.filter(step => showsAllSQL || !step.folded)
  return html`<section class="sheet stack"><h2>Time line</h2>
    <table class="list steps">${columns('Step | Node | When | After> | Took>')}<tbody>${stepRows(shown, toggles)}</tbody></table>
    ${folded ? html`<p><button type="button" class="unfold" @click=${toggleSQL}>
      ${showsAllSQL ? 'Hide' : 'Show'} ${many(folded, 'SQL statement')} of holon's own</button></p>` : nothing}
    ${timeline.dropped ? html`<p class="soft">${many(timeline.dropped, 'further step was', 'further steps were')} not kept.</p>` : nothing}
    ${timeline.steps.some(step => step.kind === 'attempt') ? html`<p class="soft">The bars leave out long pauses.</p>` : nothing}
    ${!timeline.complete && keepsAll
    ? html`<p class="soft">The steps of the request itself are no longer kept, or no request has started this work.</p>` : nothing}
    ${timeline.complete || keepsAll ? nothing : html`<p class="soft">Its SQL, log lines and events are not kept.
      To keep them, start every node with <code>--keep-requests 500</code>.</p>`}
    ${timeline.withheld && !mayChange() ? html`<p class="soft">To see bodies and log lines, open this page with ${command('holon console')}</p>` : nothing}
    <p>${command(`holon requests ${quoted(traceID)} --node ${quoted(node)}`)}</p>
  </section>`
}

/**
 * Returns the rows of the steps that are not inside a closed one. A closed SQL statement or log line is cut off after one line.
 * @param {Step[]} shown
 * @param {Toggles} toggles
 */
function stepRows(shown, toggles) {
  const rows = []
  let closedDepth = Infinity
  for (const [i, step] of shown.entries()) {
    if (step.depth > closedDepth) continue
    const name = `${step.kind} ${step.depth} ${step.start_ns}` // a poll may insert steps, so the index would not do
    const hasLongText = (step.kind === 'sql' || step.kind === 'log') && step.name.length > shortTextLength
    const isNotable = step.failure || step.longest || step.remark === 'warn' || step.remark === 'error'
    const startsClosed = step.kind === 'trial' || (hasLongText && !isNotable)
    const isOpen = startsClosed === toggles.has(name)
    closedDepth = isOpen ? Infinity : step.depth
    const opener = hasLongText || shown[i + 1]?.depth > step.depth
      ? html`<button type="button" class="opener" aria-expanded=${isOpen} aria-label="Details of ${step.kind} ${step.name}"
        @click=${() => toggles.flip(name)}></button>`
      : html`<span class="opener"></span>`
    rows.push(stepRow(step, opener, hasLongText && !isOpen))
  }
  return rows
}

/**
 * @param {Step} step
 * @param {unknown} opener the button that opens and closes the step
 * @param {boolean} isCutOff
 */
function stepRow(step, opener, isCutOff) {
  const isInstant = instantKinds.includes(step.kind)
  const site = isCutOff ? step.site?.split('/').at(-1) : step.site
  const isFirstJobOfFlow = step.flow && step.remark === 'attempt 1' // the steps count their own attempts
  const took = step.longest ? html`<strong>${duration(step.took_ns)}</strong>` : duration(step.took_ns)
  const remarks = [
    step.kind !== 'log' && !isFirstJobOfFlow && step.remark,
    step.remote && 'over the network',
    step.longest && 'the longest self time in the request',
  ].filter(Boolean).join(' · ')
  return html`<tr class="${step.kind}-step ${step.longest ? 'longest' : ''} ${step.in_trial ? 'soft' : ''}">
    <td><div class="step">${Array.from({ length: step.depth }, () => html`<span class="indent"></span>`)}${opener}<div class=${isCutOff ? 'one-line' : ''}>
      <span class="kind">${step.flow ? 'flow' : step.kind}${step.kind === 'log' ? ` ${step.remark}` : ''}</span> ${stepName(step)}
      ${step.key && (step.kind !== 'attempt' || step.flow)
    ? html`<span class="kind">key</span> <a href=${address('search', { text: step.key })}><bdi>${step.key}</bdi></a>${tenantLabel(step)}` : nothing}
      ${step.parked ? html`<strong class="failing">parked</strong>` : nothing}
      ${remarks || step.site ? html`<small class="soft">${remarks}${remarks && step.site ? ' · ' : ''}<bdi>${site}</bdi></small>` : nothing}
      ${step.failure ? html`<small class="failing"><bdi>${step.failure}</bdi></small>` : nothing}
    </div></div></td>
    <td class="node"><bdi>${step.node}</bdi></td>
    <td class="bar">${stepBar(step)}</td>
    <td class="n after">${duration(step.start_ns)}</td><td class="n">${isInstant ? '' : took}</td>
  </tr>`
}

/** @param {Step} step */
function stepName(step) {
  if (step.event) return html`<a href=${address('events', { id: step.event })}>${step.flow || step.name}</a>`
  if (step.kind === 'sql') return html`<code>${step.name}</code>`
  if (step.kind === 'step' || step.kind === 'undo') return html`<strong><bdi>${step.name}</bdi></strong>`
  if (step.kind !== 'log') return html`<bdi>${step.name.replace(`${step.kind} `, '')}</bdi>`
  const [firstLine, ...stack] = step.name.split('\n')
  return stack.length ? html`<code>${firstLine}</code><details><summary>Stack</summary><pre>${stack.join('\n')}</pre></details>`
    : html`<code>${firstLine}</code>`
}

/** @param {Step} step */
function stepBar(step) {
  const width = Math.max(step.to - step.from, 0.006)
  const percent = (/** @type {number} */ share) => `${(share * 100).toFixed(2)}%`
  return html`<svg width="100%" height="16" aria-hidden="true"><line x1="0" y1="8" x2="100%" y2="8"></line>
    <rect class=${step.failure || step.parked ? 'bad' : ''} x=${percent(Math.min(step.from, 1 - width))} width=${percent(width)}
      y=${step.remote ? 2 : 4} height=${step.remote ? 12 : 8} rx="2"></rect></svg>`
}

/**
 * @param {Exchange | undefined} exchange
 * @param {Timeline} timeline
 * @param {Toggles} toggles
 */
function bodies(exchange, timeline, toggles) {
  if (!exchange?.origin || timeline.withheld) return nothing
  return html`<div class="bodies">${body('Request', exchange.request, toggles)}${body('Response', exchange.response, toggles)}</div>`
}

/**
 * @param {Kept} request
 * @param {Exchange | undefined} exchange
 * @param {Trace} trace
 */
function repeatSection(request, exchange, trace) {
  const target = encodeURI(request.path) + (exchange?.query ? `?${exchange.query}` : '')
  const isWhole = exchange?.origin && !trace.timeline.withheld // only a request that was kept with its bodies has an origin
  const host = exchange?.origin?.split('//')[1]
  return html`<section class="sheet stack"><h2>Send it again</h2>
    ${isWhole && trace.publicAddress && (exchange.request.text || !exchange.request.size) ? repeatCommand(exchange, target, trace.publicAddress)
    : html`<p class="soft">The page does not have all that the client sent, so it cannot offer the request as a command.</p>`}
    <p><a href=${address('try', { method: request.method, path: target, host, tenant: request.tenant })}>Try a request to this path</a></p>
  </section>`
}

/**
 * @param {string} title
 * @param {KeptBody} kept
 * @param {Toggles} toggles
 */
function body(title, kept, toggles) {
  if (!kept.size) return html`<p class="soft">${title}: no body.</p>`
  const label = html`${title}: ${size(kept.size)} <bdi>${kept.type}</bdi>`
  if (!kept.text) return html`<p class="soft">${label}. A body is kept only if it is JSON or a form of up to 16 KiB, and was read.</p>`
  const isWhole = toggles.has(title)
  return html`<div><p class="soft">${label}
    ${kept.text.length > shortBodyLength ? html`<button type="button" class="quiet" aria-expanded=${isWhole}
      @click=${() => toggles.flip(title)}>${isWhole ? 'Show less' : 'Show all'}</button>` : nothing}</p>
    <pre class=${isWhole ? '' : 'clipped'} tabindex="0">${kept.text}</pre></div>`
}

/**
 * Returns the curl command that sends the request again. Tokens and secrets are not kept, so the reader must supply them.
 * @param {Exchange} exchange
 * @param {string} target the path and the query
 * @param {string} publicAddress
 */
function repeatCommand({ record, origin, request, has_token }, target, publicAddress) {
  const words = ['curl -gi', record.method === 'HEAD' ? '--head' : `-X ${quoted(record.method)}`, quoted(origin + target)]
  // The client has chosen the host name. The command must still reach this gateway, and not send the reader's token to that host.
  if (origin?.split('//')[1] !== publicAddress) words.push(`--connect-to ${quoted(`::${publicAddress}`)}`)
  if (record.tenant) words.push(`-H ${quoted(expectTenantHeader(record.tenant))}`)
  if (has_token) words.push('-H "Authorization: Bearer $TOKEN"')
  if (request.text) words.push(`-H ${quoted(`Content-Type: ${request.type || ''}`)}`, `--data-raw ${quoted(request.text)}`)
  const line = words.join(' ')
  const missing = [has_token && 'set TOKEN', line.includes('***') && 'replace each ***'].filter(Boolean).join(' and ')
  return html`<p>${command(line)}</p>
    ${missing ? html`<p class="soft">Tokens and passwords are never kept. Before you run the command, ${missing}.</p>` : nothing}`
}
