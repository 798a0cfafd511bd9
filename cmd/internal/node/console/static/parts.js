// What several pages are made of.
import { html, nothing, render, svg } from './vendor/lit-html/lit-html.js'
import { placeChanges, quoted, runnable, splitHint } from './commands.js'
import { mayChange, order, program, search } from './node.js'

export const number = n => n >= 9999.5 ? `${Math.round(n / 1000)}k` : n >= 999.5 ? `${(n / 1000).toFixed(1)}k`
  : n >= 9.95 || Number.isInteger(n) ? String(Math.round(n)) : n >= 0.05 ? n.toFixed(1) : '<0.1'

export const rate = n => `${number(n || 0)}/s`

/** span is a time that something took. */
export const span = ms => ms >= 9995 ? `${Math.round(ms / 1000)} s` : ms >= 999.5 ? `${(ms / 1000).toFixed(2)} s`
  : ms >= 9.95 ? `${Math.round(ms)} ms` : ms >= 0.095 ? `${ms.toFixed(1)} ms` : `${Math.round(ms * 1000)} µs`

/** age is how long ago something was, in its largest unit. */
export function age(since) {
  const s = Math.max(0, Math.round((Date.now() - Date.parse(since)) / 1000))
  return s < 100 ? `${s} s` : s < 6000 ? `${Math.round(s / 60)} min` : s < 172800 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} d`
}

export function size(bytes) {
  let unit = 0
  for (; bytes >= 1000 && unit < 4; unit++) bytes /= 1024
  return `${unit && bytes < 10 ? bytes.toFixed(1) : Math.round(bytes)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][unit]}`
}

/** many is a number and its noun. @param {string} [more] */
export const many = (n, one, more = `${one}s`) => `${n.toLocaleString('en')} ${n === 1 ? one : more}`

/** at is a moment of today, or a day and a moment. */
export function at(time) {
  const t = new Date(time)
  const today = t.toDateString() === new Date().toDateString()
  return html`<time datetime=${time} title=${time}>${today ? '' : `${t.toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })} `}${t.toLocaleTimeString('en-GB')}</time>`
}

/** address is that of a page of the console. @param {Query} [query] */
export const address = (page, query) => `#/${page}${search(query)}`

export { html, nothing, quoted, render, svg }
export { repeat } from './vendor/lit-html/directives/repeat.js'

/** command is what does the same in a terminal, with a button that copies it. A command with a placeholder has no button. */
export function command(typed) {
  const { line: text, complete, remoteNode } = runnable(typed)
  if (!complete) return html`<span class="command"><code>${text}&nbsp;</code></span>`
  const copy = e => {
    const button = /** @type {HTMLElement} */ (e.currentTarget)
    navigator.clipboard.writeText(text).then(() => { button.textContent = 'Copied' }, () => { button.textContent = 'Not allowed' })
    button.onblur = () => { button.textContent = 'Copy' }
  }
  return html`<span class="command"><code>${text}</code><button type="button" class="quiet" aria-label="Copy the command ${text}" @click=${copy}>Copy</button></span>${
    remoteNode ? html` <small class="soft">on the machine of node ${remoteNode}</small>` : nothing}`
}

/** withCommand is a text from the node. If the text suggests a command, that command can be copied. */
export function withCommand(text) {
  const parts = splitHint(text)
  return parts ? html`<bdi>${parts[0]}</bdi>${command(parts[1])}${parts[2]}` : html`<bdi>${text}</bdi>`
}

/** columns is the head of a table. A name that ends with > is one of numbers. */
export const columns = names => html`<thead><tr>${names.split(' | ').map(n =>
  html`<th scope="col" class=${n.endsWith('>') ? 'n' : ''}>${n.replace('>', '')}</th>`)}</tr></thead>`

/** bar is the cell that shows when a call ran within all nanoseconds. A remote call is thicker. */
export function bar(call, all, remote) {
  const percent = ns => `${Math.min(100, Math.max(0, ns / all * 100)).toFixed(2)}%`
  return html`<td class="bar"><svg width="100%" height="16" aria-hidden="true"><line x1="0" y1="8" x2="100%" y2="8"></line><rect class=${call.code === 'ok' ? '' : 'bad'}
    x=${percent(call.start_ns)} width=${percent(call.took_ns)} y=${remote ? 2 : 5} height=${remote ? 12 : 6} rx="2"></rect></svg></td>`
}

/** refusal shows what went wrong and what to do. */
export const refusal = fault => !fault ? nothing : html`<div class="refusal" role="alert"><p>${fault.message}</p>${fault.hint ? html`<p class="soft">${withCommand(fault.hint)}</p>` : nothing}</div>`

/** empty says that there is nothing, and why that may be. @param {unknown} [more] */
export const empty = (title, more) => html`<div class="empty"><p>${title}</p>${more ? html`<p class="soft">${more}</p>` : nothing}</div>`

/**
 * watched loads what a page shows: when it opens, by its button, and every 5 s while somebody can see it. If ids is given, the page has a
 * list, whose rows are data.items. New rows wait behind a button, so that the list does not move under the reader. All other data is always
 * shown at once, and so are the first rows of an empty list.
 * @template T
 * @param {() => Promise<T>} load @param {(data: T) => string[]} [ids] those of the rows @param {number} [every] in seconds
 */
export function watched(load, again, ids, every = 5) {
  let timer = 0
  let closed = false
  let follows = false
  /** @type {T | undefined} */
  let held
  const w = {
    data: /** @type {T | undefined} */ (undefined), fault: /** @type {any} */ (undefined), news: 0,
    refresh: () => ask(false),
    close() {
      closed = true
      clearTimeout(timer)
      document.removeEventListener('visibilitychange', tick)
      placeChanges.removeEventListener('change', again)
    },
    failure: title => w.fault && html`${head(title, w.tools())}${refusal(w.fault)}`,
    /** tools are the button and what is new. */
    tools: () => html`${w.news ? html`<button type="button" class="news" @click=${unfold}>${w.news} new</button>` : nothing}
      ${ids ? html`<button type="button" aria-pressed=${follows} title="Show new rows as they come" @click=${follow}>${follows ? 'Pause' : 'Follow'}</button>` : nothing}
      <button type="button" @click=${w.refresh}>Refresh</button>`,
  }
  const follow = () => {
    follows = !follows
    ask(false)
  }
  const unfold = () => {
    w.data = held
    w.news = 0
    again()
  }
  const inUse = () => {
    const focused = document.activeElement
    return !getSelection()?.isCollapsed || document.querySelector('dialog[open]') || focused?.closest('main table, main form')
  }
  /** @param {boolean} quietly */
  async function ask(quietly) {
    clearTimeout(timer)
    try {
      const data = await load()
      const shown = quietly && ids && w.data && (!follows || inUse()) ? ids(w.data) : []
      const known = new Set(shown)
      const loaded = ids && shown.length ? ids(data) : []
      w.news = loaded.filter(id => !known.has(id)).length
      held = data
      w.data = w.news ? withShownRows(data, loaded, w.data, shown) : data
      w.fault = undefined
    } catch (fault) {
      w.fault = fault
    }
    if (closed) return
    again()
    plan()
  }
  const plan = () => {
    clearTimeout(timer)
    if (!document.hidden && !closed) timer = setTimeout(tick, (follows ? 1 : every) * 1000)
  }
  const tick = () => {
    if (document.hidden) return clearTimeout(timer)
    ask(true)
  }
  document.addEventListener('visibilitychange', tick)
  placeChanges.addEventListener('change', again)
  ask(false)
  return w
}

/**
 * withShownRows returns the loaded data with only the rows that the page already shows. A row that was loaded again gets its new content.
 * @param {any} loaded @param {string[]} loadedIDs @param {any} shown @param {string[]} shownIDs
 */
function withShownRows(loaded, loadedIDs, shown, shownIDs) {
  const rows = new Map(loadedIDs.map((id, i) => [id, loaded.items[i]]))
  return { ...loaded, items: shownIDs.map((id, i) => rows.get(id) || shown.items[i]) }
}

/**
 * An Action changes something. Before it does, the dialog tells what, and shows the command that does the same.
 * @typedef {{label: string, title: unknown, about?: unknown, before?: {path: string, body: object, told: (answer: any) => unknown}, typed?: string, path: string, body: object,
 *   done: (answer: any) => unknown, command: string, then?: () => void}} Action
 */

/** act is the button of an action. Without a key it is there and says what is missing. @param {Action} a */
export const act = a => html`<button type="button" ?disabled=${!mayChange()} title=${mayChange() ? nothing : `To change something, open this page with: ${program} console`}
  @click=${() => confirm(a)}>${a.label}</button>`

/** only says, where there is no key, how to get one. */
export const only = () => mayChange() ? nothing : html`<p class="soft">You can look at everything. To change something, open this page with ${command('holon console')}</p>`

/** @param {Action} a */
function confirm(a) {
  const dialog = document.createElement('dialog')
  dialog.setAttribute('aria-labelledby', 'asked')
  const state = { told: /** @type {unknown} */ (undefined), fault: /** @type {any} */ (undefined), busy: false, done: /** @type {unknown} */ (undefined), typed: '' }
  const close = () => dialog.close()
  const go = async e => {
    e.preventDefault()
    if (state.done) return close()
    state.busy = true
    state.fault = undefined
    draw()
    await order(a.path, a.body).then(answer => { state.done = a.done(answer) }, fault => { state.fault = fault })
    state.busy = false
    draw()
    a.then?.()
  }
  const type = e => {
    state.typed = /** @type {HTMLInputElement} */ (e.target).value.trim()
    draw()
  }
  const draw = () => render(html`<form @submit=${go}>
    <h2 id="asked">${a.title}</h2>
    ${state.done ? html`<p role="status">${state.done}</p>` : html`${a.about ? html`<p>${a.about}</p>` : nothing}${state.told || nothing}
      ${a.typed ? html`<label>Type ${a.typed} to go on <input name="typed" inputmode="numeric" autocomplete="off" autofocus @input=${type}></label>` : nothing}`}
    ${refusal(state.fault)}
    <p class="soft">The same in a terminal: ${command(a.command)}</p>
    <div class="buttons">${state.done ? html`<button>Close</button>` : html`<button type="button" ?autofocus=${!a.typed} @click=${close}>Cancel</button>
      <button class="main" ?disabled=${state.busy || Boolean(a.typed) && state.typed !== a.typed}>${state.busy ? 'Working…' : a.label.replace('…', '')}</button>`}</div>
  </form>`, dialog)
  draw()
  // What would come of it, as the node tells.
  if (a.before) order(a.before.path, a.before.body).then(answer => { state.told = a.before?.told(answer) }, fault => { state.fault = fault }).then(draw)
  placeChanges.addEventListener('change', draw)
  dialog.addEventListener('close', () => {
    placeChanges.removeEventListener('change', draw)
    dialog.remove()
  })
  document.body.append(dialog)
  dialog.showModal()
}

/** head is the first line of a page: its name, and what can be done there. */
export const head = (title, tools) => html`<div class="head"><h1>${title}</h1><div class="buttons">${tools}</div></div>`

/** tabs are filters of which one is chosen. @param {[string, string][]} all names and addresses */
export const tabs = (label, all, chosen) => html`<nav class="tabs" aria-label=${label}>${all.map(([name, to]) =>
  html`<a href=${to} aria-current=${name === chosen ? 'true' : nothing}>${name}</a>`)}</nav>`

export const filterOf = (query, names) => Object.fromEntries(names.map(name => [name, query.get(name) || '']))

/** filterField is a form that sets one name in the page's filter. */
export function filterField(label, page, filter, name) {
  const submit = e => {
    e.preventDefault()
    location.hash = address(page, { ...filter, [name]: e.target[name].value })
  }
  return html`<form class="ask" @submit=${submit}>
    <label>${label} <input type="search" name=${name} .value=${filter[name]} autocomplete="off" spellcheck="false"></label><button>Find</button></form>`
}

export const incomplete = problems => problems.map(text => html`<p class="refusal">This page may be incomplete. <bdi>${text}</bdi></p>`)
