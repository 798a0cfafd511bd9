// Connects the page's forms to the API.
import { api, NeedsSecondFactor, refresh, SignedOut, watch } from './session.js'
import * as view from './view.js'

const { base, byID, form } = view
const pageSize = 20
const requireFactor = /** @type {HTMLInputElement} */ (byID('require-factor'))

/** @type {view.User} */
let me
let pagesShown = 1
/** The key makes a second click on "Save" create no second draft. */
let draftKey = ''
let lastLoad = Promise.resolve()
let isLoadWaiting = false

const openID = () => Number(view.selected('application'))
/** @param {string} id */
const fieldsOf = id => /** @type {Record<string, string>} */ (Object.fromEntries(new FormData(form(id))))
/** @param {string} euros */
const toCents = euros => Math.round(Number(euros) * 100)

/** @param {Error} error */
function showError(error) {
  if (error instanceof SignedOut) return showSignIn()
  const message = byID(error instanceof NeedsSecondFactor ? 'needs-factor' : 'error')
  byID('error').textContent = error.message
  message.hidden = false
  message.scrollIntoView({ block: 'nearest' })
}

function showSignIn() {
  if (me) location.reload() // forgets the last user's data
  else byID('welcome').hidden = false
}

/**
 * Runs an action of the user, and shows its error.
 * @param {() => Promise<unknown>} action
 */
function attempt(action) {
  byID('error').hidden = true
  action().catch(showError)
}

/**
 * @param {string} id
 * @param {string} type
 * @param {(event: Event) => Promise<unknown>} action
 */
function on(id, type, action) {
  byID(id).addEventListener(type, event => {
    event.preventDefault()
    attempt(() => action(event))
  })
}

/**
 * Loads all that the page shows. Loads run one after another, so that an old response never replaces a newer one. A burst of live updates
 * causes only one further load.
 */
function load() {
  if (isLoadWaiting) return lastLoad
  isLoadWaiting = true
  lastLoad = lastLoad.then(async () => {
    isLoadWaiting = false
    await loadAccount()
    await loadList()
    await loadDetail()
  }).catch(showError)
  return lastLoad
}

async function loadAccount() {
  /** @type {view.Foundation[]} */
  const foundations = (await api('GET', '/orgs')).items
  me.roles = foundations.some(f => f.id === view.org) ? await loadRoles() : []
  view.showAccount(foundations, me)
  if (!view.isAdmin(me)) return
  view.showMembers((await api('GET', `${base}/members`)).items, m => remove(`${base}/members/${encodeURIComponent(m.user)}`))
}

/** Returns a member's roles. A member who lacks a required second factor has none, and uses the page as an applicant does. */
async function loadRoles() {
  try {
    const foundation = await api('GET', base)
    requireFactor.checked = foundation.require_second_factor
    return foundation.roles
  } catch (error) {
    if (!(error instanceof NeedsSecondFactor)) throw error
    byID('needs-factor').hidden = false
    return []
  }
}

async function loadList() {
  const filters = Object.entries(fieldsOf('filter')).filter(([, value]) => value)
  const query = new URLSearchParams([...filters, ['limit', String(pageSize)]])
  const applications = []
  for (let i = 0; i < pagesShown; i++) {
    const page = await api('GET', `${base}/applications?${query}`)
    applications.push(...page.items)
    byID('more').hidden = !page.next_cursor
    if (!page.next_cursor) break
    query.set('cursor', page.next_cursor)
  }
  view.showApplications(applications)
  view.showFunds((await api('GET', `${base}/funds`)).items, me)
}

async function loadDetail() {
  const id = openID()
  const isShown = byID('detail').dataset.shows === location.hash
  byID('detail').hidden = !isShown
  if (!view.selected('application')) return
  /** @type {view.Application | null} */
  const a = id ? await api('GET', `${base}/applications/${id}`).catch(hideDetail) : null
  if (!isShown) resetForms(a) // a live update must not overwrite what the user is typing
  view.showApplication(a, me)
  byID('detail').dataset.shows = view.linkTo(id || 'new')
  byID('detail').hidden = false
  if (!a) return
  const documents = (await api('GET', `${base}/applications/${id}/documents`)).items
  view.showDocuments(documents, a.status === 'draft' ? d => remove(`${base}/documents/${d.id}`) : null)
  if (view.mayJudge(a, me)) view.showReviews((await api('GET', `${base}/applications/${id}/reviews`)).items)
}

/** @param {view.Application | null} a */
function resetForms(a) {
  for (const id of ['proposal', 'review', 'decision']) form(id).reset()
  draftKey = crypto.randomUUID()
  if (a) view.fillProposal(a)
}

/**
 * Hides an application that the user may no longer see.
 * @param {Error} error
 */
function hideDetail(error) {
  byID('detail').hidden = true
  throw error
}

/** @param {string} path */
function remove(path) {
  attempt(() => api('DELETE', path).then(load))
}

/** Shows the desk if the browser has a session, as it does after a reload. */
async function start() {
  view.linkBack()
  addEventListener('hashchange', view.linkBack)
  if (!(await refresh())) return showSignIn()
  me = await api('GET', '/users/me')
  await loadAccount()
  byID('account').hidden = false
  byID('found').hidden = Boolean(view.org)
  addEventListener('hashchange', () => (view.selected('org') === view.org ? load() : location.reload()))
  if (!view.org) return
  byID('heading').textContent = `Grants · ${(await api('GET', `${base}/foundation`)).name}`
  view.showFundChoices((await api('GET', `${base}/funds`)).items)
  byID('desk').hidden = false
  watch(`${base}/live`, load, state => {
    byID('live').textContent = state
    if (state === 'signed out') showSignIn()
  })
}

on('sign-out', 'click', () => api('DELETE', '/sessions/current').then(showSignIn))

on('switch', 'change', async event => location.assign(`#org=${/** @type {HTMLSelectElement} */ (event.target).value}`))
on('found', 'submit', async () => location.assign(`#org=${(await api('POST', '/orgs', fieldsOf('found'))).id}`))
on('invite', 'submit', async () => {
  const { email, role } = fieldsOf('invite')
  await api('POST', `${base}/invitations`, { email, roles: [role] })
  form('invite').reset()
})
on('require-factor', 'change', () => api('PATCH', base, { require_second_factor: requireFactor.checked }).finally(load))
on('fund', 'submit', async () => {
  const { name, euros } = fieldsOf('fund')
  await api('POST', `${base}/funds`, { name, cents: toCents(euros) })
  location.reload()
})

on('filter', 'submit', load)
on('filter', 'input', () => {
  pagesShown = 1
  return load()
})
on('more', 'click', () => {
  pagesShown++
  return load()
})
on('new', 'click', async () => location.assign(view.linkTo('new')))

async function saveDraft() {
  const { title, summary, fund_id, euros } = fieldsOf('proposal')
  const proposal = { title, summary, fund_id: Number(fund_id), cents: toCents(euros) }
  if (openID()) return api('PUT', `${base}/applications/${openID()}`, proposal)
  const draft = await api('POST', `${base}/applications`, proposal, { 'Idempotency-Key': draftKey })
  location.assign(view.linkTo(draft.id))
}

// These actions need not load anything, because their changes come back as live updates.
on('proposal', 'submit', saveDraft)
on('submit', 'click', async () => {
  if (!form('proposal').reportValidity()) return
  await saveDraft()
  await api('POST', `${base}/applications/${openID()}/submission`)
})
on('review', 'submit', () => {
  const { score, comment } = fieldsOf('review')
  return api('POST', `${base}/applications/${openID()}/reviews`, { score: Number(score), comment })
})
on('decision', 'submit', () => {
  const granted_cents = toCents(fieldsOf('decision').euros)
  return api('POST', `${base}/applications/${openID()}/decision`, { granted_cents })
})

on('file', 'change', async () => {
  const input = /** @type {HTMLInputElement} */ (byID('file'))
  const file = input.files?.[0]
  if (!file) return
  byID('uploading').hidden = false
  try {
    await api('POST', `/files/${view.org}/?${new URLSearchParams({ application: String(openID()), name: file.name })}`, file)
  } finally {
    byID('uploading').hidden = true
    input.value = ''
  }
  await load()
})

attempt(start)
