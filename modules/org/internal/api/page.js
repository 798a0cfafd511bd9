// The script of page.html, which an invitation's link opens. It sends people through the user module's pages to sign in. All paths are
// relative to the page, because a proxy may serve the gateway under a prefix.

/** @typedef {{org: string, name: string, email: string}} Offer */
/** @typedef {{status: number, code?: string, detail?: string, hint?: string, body: Record<string, string>}} Result */

/** @param {string} id */
const byID = id => /** @type {HTMLElement} */ (document.getElementById(id))

/** The invitation's token waits in this item during a sign-in, which may go on in the new tab of a mailed link. */
const invitationItem = 'holon.invitation'
/** Without the gateway's option Cookie, the sign-in page leaves its access token in this item. */
const accessTokenItem = 'holon.token'

/** @type {Offer} */
let offer = { org: '', name: '', email: '' }
let isBusy = false

/**
 * Sends a request for the signed-in user, if there is one. The status is 0 if no response arrives.
 * @param {string} method @param {string} path @param {object} [body]
 * @returns {Promise<Result>}
 */
async function send(method, path, body) {
  const headers = new Headers({ 'Holon-Errors': 'problem' }) // the program may have chosen another format for errors
  if (body) headers.set('Content-Type', 'application/json')
  const authorization = sessionStorage.getItem(accessTokenItem)
  if (authorization) headers.set('Authorization', JSON.parse(authorization))
  const response = await fetch(path, { method, headers, body: JSON.stringify(body) }).catch(() => null)
  const json = (await response?.json().catch(() => null)) ?? {}
  return { status: response?.status ?? 0, code: json.code, detail: json.detail, hint: json.hint, body: json }
}

/**
 * Shows a message and at most one step, and moves the focus there.
 * @param {string} message @param {'accept' | 'sign-in-first'} [step]
 */
function show(message, step) {
  byID('status').textContent = message
  for (const id of ['accept', 'sign-in-first']) byID(id).hidden = id !== step
  const next = step ? byID(step).querySelector('a, button') : byID('onward')
  if (next instanceof HTMLElement) next.focus()
}

/** @param {Result} result */
function describeFailure({ status, detail, hint }) {
  if (status === 0 || status >= 500 || !detail) return 'The site has a problem or cannot be reached. Try again in a moment.'
  return `That did not work: ${detail}${hint ? `; ${hint}` : ''}.`
}

/** Shows the way into the organisation. The history entry keeps the offer for a reload. */
function showMembership() {
  history.replaceState(offer, '')
  localStorage.removeItem(invitationItem)
  byID('heading').textContent = offer.name
  byID('onward').setAttribute('href', `../#org=${offer.org}`)
  byID('onward').textContent = `Continue to ${offer.name}`
  show('You are a member now.')
}

function showDeadLink() {
  localStorage.removeItem(invitationItem)
  show('This link no longer works. It has expired, or was used, revoked or replaced. Ask for a new invitation.')
}

function showSignIn() {
  sessionStorage.setItem('holon.email', JSON.stringify(offer.email))
  const query = new URLSearchParams({ return_to: location.pathname })
  for (const page of ['sign-up', 'sign-in']) byID(page).setAttribute('href', `../users/${page}?${query}`)
  show(`This invitation is for ${offer.email}. To accept it, sign up or sign in with that address.`, 'sign-in-first')
}

/** Reports whether somebody is signed in. A user of another issuer has no account, and so gets 404. */
async function hasSession() {
  const me = await send('GET', '../users/me')
  if (me.status === 401) return (await send('POST', '../sessions/refresh')).status === 200 // only the access cookie may have expired
  return me.status === 200 || me.code === 'user_not_found'
}

/** Ends a session that only this tab knows, because the site could not use it after this page. */
async function endSessionOfTab() {
  if (!sessionStorage.getItem(accessTokenItem)) return
  await send('DELETE', '../sessions/current')
  sessionStorage.removeItem(accessTokenItem)
}

async function accept() {
  const result = await send('POST', 'accept', { token: localStorage.getItem(invitationItem) })
  if (result.status === 200 || result.code === 'already_member') {
    await endSessionOfTab()
    showMembership()
  } else if (result.code === 'invalid_invitation') showDeadLink()
  else if (result.status === 401 || result.code === 'wrong_account') showSignIn()
  else show(describeFailure(result), 'accept')
}

async function openPage() {
  byID('site').textContent = location.host
  const tokenInLink = new URLSearchParams(location.hash.slice(1)).get('token')
  if (tokenInLink) {
    localStorage.setItem(invitationItem, tokenInLink)
    history.replaceState(null, '', location.pathname)
  }
  if (history.state?.org) {
    offer = history.state
    return showMembership()
  }
  const token = localStorage.getItem(invitationItem)
  if (!token) return show('This link is not complete. Open the whole link from the mail.')
  byID('status').textContent = 'Checking the link…'
  const result = await send('POST', 'check', { token })
  if (result.status === 422) return showDeadLink()
  if (result.status !== 200) return show(describeFailure(result))
  offer = /** @type {Offer} */ (result.body)
  document.title = `Join ${offer.name}`
  byID('heading').textContent = document.title
  if (await hasSession()) show(`This invitation is for ${offer.email}.`, 'accept')
  else showSignIn()
}

byID('accept').addEventListener('submit', async event => {
  event.preventDefault()
  if (isBusy) return // a disabled button would lose the focus
  isBusy = true
  byID('status').textContent = 'One moment…' // also makes a screen reader repeat a message that is the same as the last
  await accept()
  isBusy = false
})
// Opening another link in this tab changes only the fragment, which does not load the page again.
window.addEventListener('hashchange', () => location.reload())
openPage()

export {} // lets the type checker see a module, as the browser does
