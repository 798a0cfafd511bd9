// The Try page: it sends a request through the gateway, as a client would, and shows the response.
import { desk, mayChange, order } from './node.js'
import { address, command, head, html, nothing, only, quoted, refusal, size, span, watched } from './parts.js'
import { loadProgram, locateGateway } from './program.js'
import { expectTenantHeader, tenantLabel } from './tenants.js'

/**
 * @typedef {import('./program.js').Program} Program
 * @typedef {{method: string, path: string, token: string, headers: string, body: string}} Fields The texts in the form.
 * @typedef {{method: string, path: string, headers: Record<string, string>, body: string}} TestRequest
 * @typedef {{status: number, headers: Record<string, string[]>, body: string, cut?: boolean,
 *   request?: {trace_id: string, took_ns: number, tenant?: string}}} TestResponse
 */

// The admin port's limit for the body of a command. A browser may not see the node's refusal of a much larger body.
const maxCommandBytes = 64 * 1024

// The form and the last result outlive the page, so that they are still there after a look at another page. They are only in memory.
/** @type {Fields} */
let fields = { method: 'GET', path: '/health', token: '', headers: '', body: '' }
/** @type {{isPending?: boolean, response?: TestResponse, fault?: unknown}} */
let result = {}
let lastQuery = ''

/** @param {URLSearchParams} query @param {() => void} redraw */
export function open(query, redraw) {
  prefill(query)
  const program = watched(() => loadProgram(), redraw, undefined, 60)

  function view() {
    if (!program.data) return program.failure('Try a request')
    return html`${head('Try a request', html`<a class="button" href="#/routes">All routes</a>`)}
      ${program.data.hasGateway ? nothing : html`<p class="refusal">No node that responds runs a gateway, so nothing can take a request.</p>`}
      <div class="halves">
        <section class="sheet stack"><h2>Request</h2>${form(program.data, redraw)}${only()}${curlLine(program.data)}</section>
        <section class="sheet stack"><h2>Response</h2><div role="status">${summary()}</div>${details(result.response)}</section>
      </div>`
  }
  return { view, close: program.close }
}

/** Starts a new request if the page's address names one. The token stays. @param {URLSearchParams} query */
function prefill(query) {
  const path = query.get('path')
  if (!path || String(query) === lastQuery) return
  lastQuery = String(query)
  const host = query.get('host')
  const tenant = query.get('tenant')
  const headers = [host && `Host: ${host}`, tenant && expectTenantHeader(tenant)].filter(Boolean).join('\n')
  fields = { method: query.get('method') || 'GET', path, token: fields.token, headers, body: '' }
  result = {}
}

/** @param {Program} program @param {() => void} redraw */
function form(program, redraw) {
  const update = (/** @type {InputEvent} */ event) => {
    const { name, value } = /** @type {HTMLInputElement} */ (event.target)
    fields = { ...fields, [name]: value }
    redraw()
  }
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault()
    if (!result.isPending) send(program, redraw)
  }
  const placeholder = fields.path.split('?')[0].match(/\{[\w.$]+\}/)?.[0]
  return html`<form class="stack" autocomplete="off" spellcheck="false" @input=${update} @submit=${submit}>
    <div class="fields">
      <label class="field short">Method <input name="method" .value=${fields.method} required></label>
      <label class="field">Path and query <input name="path" .value=${fields.path} required></label>
    </div>
    ${placeholder ? html`<p class="soft">Replace <code>${placeholder}</code> in the path with a value.</p>` : nothing}
    <label class="field">Token <input name="token" .value=${fields.token} placeholder="if the route needs one"></label>
    <label class="field">Headers, one on each line
      <textarea name="headers" rows="3" .value=${fields.headers} placeholder="Idempotency-Key: 1"></textarea></label>
    <label class="field">Body
      <textarea name="body" rows="8" .value=${fields.body} placeholder="JSON, unless you set Content-Type"></textarea></label>
    <p><button class="main" ?disabled=${!mayChange() || !program.hasGateway}>Send</button></p>
  </form>`
}

/** @param {Program} program @param {() => void} redraw */
async function send(program, redraw) {
  const pending = { isPending: true }
  result = pending
  redraw()
  const outcome = await sendRequest(program).then(response => ({ response }), fault => ({ fault }))
  if (result === pending) result = outcome // otherwise the form has another request by now
  redraw()
}

/** @param {Program} program @returns {Promise<TestResponse>} */
async function sendRequest(program) {
  const request = buildRequest(program)
  const bytes = new Blob([JSON.stringify(request)]).size
  if (bytes > maxCommandBytes) {
    throw new Error(`The request takes ${size(bytes)}, and the console can send at most ${size(maxCommandBytes)}. Send it with curl.`)
  }
  return order(desk(program.node, '/try'), request)
}

/** Turns the form into a request. It throws an error that says what is wrong. @param {Program} program @returns {TestRequest} */
function buildRequest(program) {
  const path = fields.path.trim().replace(/[^!-~]|#/gu, encodeURIComponent)
  if (!path.startsWith('/')) throw new Error('The path must begin with a slash.')
  const headers = parseHeaders(fields.headers)
  const token = fields.token.trim()
  if (token) headers.set('Authorization', `${program.api?.token_scheme || 'Bearer'} ${token}`)
  if (fields.body && !headers.has('Content-Type')) headers.set('Content-Type', 'application/json')
  return { method: fields.method.trim().toUpperCase(), path, headers: Object.fromEntries(headers), body: fields.body }
}

/** Returns the headers by their canonical names. The values of a repeated header are joined. @param {string} text */
function parseHeaders(text) {
  /** @type {Map<string, string>} */
  const headers = new Map()
  for (const line of text.split('\n').filter(line => line.trim())) {
    const match = line.trim().match(/^([\w!#$%&'*+.^`|~-]+):\s*(.*)$/)
    if (!match) throw new Error(`A header needs the form "Name: value", but one line is "${line}".`)
    const name = match[1].toLowerCase().replace(/(^|-)[a-z]/g, start => start.toUpperCase())
    const separator = name === 'Cookie' ? '; ' : ', '
    headers.set(name, headers.has(name) ? headers.get(name) + separator + match[2] : match[2])
  }
  return headers
}

/** @param {Program} program */
function curlLine(program) {
  if (!program.api) return nothing
  const { origin, socket, problem } = locateGateway(program)
  if (!origin && !socket) return html`<p class="soft">There is no curl command, because ${problem}.</p>`
  try {
    const text = curlCommand(buildRequest(program), origin || `${program.api.scheme}://localhost`, socket)
    return html`<p class="soft">The same in a terminal: ${command(text)}</p>`
  } catch {
    return nothing // the form is not valid yet, and sending it says why
  }
}

/** @param {TestRequest} request @param {string} origin @param {string} [socket] */
function curlCommand({ method, path, headers, body }, origin, socket) {
  const words = ['curl', '-i', ...method === 'HEAD' ? ['--head'] : ['-X', method], origin + path]
  if (socket) words.push('--unix-socket', socket)
  if (/[[\]{}]/.test(path)) words.push('--globoff') // curl would expand these characters
  if (path.includes('/.')) words.push('--path-as-is') // curl would resolve /../
  for (const [name, value] of Object.entries(headers)) words.push('-H', value ? `${name}: ${value}` : `${name};`)
  if (body && method !== 'HEAD') words.push('--data-raw', body)
  return words.map(quoted).join(' ')
}

function summary() {
  if (result.fault) return refusal(result.fault)
  if (!result.response) return html`<p class="soft">${result.isPending ? 'Waiting for the response…' : 'Nothing has been sent yet.'}</p>`
  const { status, request } = result.response
  return html`<p><strong class="state ${status < 400 ? 'ready' : 'failing'}">Status ${status}</strong>${tenantLabel(request || {})}
    ${request ? html`after ${span(request.took_ns / 1e6)} ·
      <a href=${address('requests', { trace_id: request.trace_id })}>What this request did</a>` : nothing}</p>`
}

/** @param {TestResponse} [response] */
function details(response) {
  if (!response) return nothing
  const headers = Object.entries(response.headers).flatMap(([name, values]) => values.map(value => `${name}: ${value}`))
  return html`${response.body ? html`<pre>${indentJSON(response.body)}</pre>` : html`<p class="soft">The body is empty.</p>`}
    ${response.cut ? html`<p class="waiting">This is only the beginning of the body.</p>` : nothing}
    <h3>Headers</h3><pre>${headers.join('\n')}</pre>`
}

/** Indents JSON, unless that would change its content, as it would round a very large number. @param {string} text */
function indentJSON(text) {
  try {
    const value = JSON.parse(text)
    return JSON.stringify(value) === text.trim() ? JSON.stringify(value, null, 2) : text
  } catch {
    return text
  }
}
