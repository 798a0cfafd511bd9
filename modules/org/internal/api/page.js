// The script of page.html, which an invitation's link opens. All paths are relative to the page, because a proxy may serve the gateway
// under a prefix.

/** @typedef {{org: string, name: string, email: string}} Offer */
/** @typedef {{status: number, code?: string, detail?: string, hint?: string, body: Record<string, string>}} Result */

const heading = /** @type {HTMLElement} */ (document.getElementById('heading'))
const statusLine = /** @type {HTMLElement} */ (document.getElementById('status'))
const siteName = /** @type {HTMLElement} */ (document.getElementById('site'))
const onwardLink = /** @type {HTMLAnchorElement} */ (document.getElementById('onward'))
const acceptForm = /** @type {HTMLFormElement} */ (document.getElementById('accept'))
const signUpForm = /** @type {HTMLFormElement} */ (document.getElementById('sign-up'))
const signInForm = /** @type {HTMLFormElement} */ (document.getElementById('sign-in'))
const token = new URLSearchParams(location.hash.slice(1)).get('token') ?? ''

const deadLinkText = 'This link no longer works. It has expired, or was used, revoked or replaced. Ask for a new invitation.'
const unverifiedText = 'First open the link in the mail that verifies your address. Then sign in here.'

/** @type {Offer} */
let offer = { org: '', name: '', email: '' }
let isBusy = false

/**
 * Sends a request with the session cookie, if there is one. The status is 0 if no response arrives.
 * @param {string} method @param {string} path @param {object} [body] @param {string} [authorization]
 * @returns {Promise<Result>}
 */
async function send(method, path, body, authorization) {
  const headers = new Headers(body ? { 'Content-Type': 'application/json' } : {})
  if (authorization) headers.set('Authorization', authorization)
  const response = await fetch(path, { method, headers, body: JSON.stringify(body) }).catch(() => null)
  const json = (await response?.json().catch(() => null)) ?? {}
  return { status: response?.status ?? 0, code: json.code, detail: json.detail, hint: json.hint, body: json }
}

/**
 * Shows a message and some forms. Unless the focus is in one of them, it moves to the person's next step.
 * @param {string} message @param {HTMLFormElement[]} forms
 */
function show(message, ...forms) {
  statusLine.textContent = message
  for (const form of [acceptForm, signUpForm, signInForm]) form.hidden = !forms.includes(form)
  if (forms.some(form => form.contains(document.activeElement))) return
  const nextStep = forms[0]?.querySelector('input[required], button') ?? onwardLink
  if (nextStep instanceof HTMLElement) nextStep.focus()
}

/** @param {Result} result */
function describeFailure({ status, detail, hint }) {
  if (status === 0 || status >= 500 || !detail) return 'The site has a problem or cannot be reached. Try again in a moment.'
  return `That did not work: ${detail}${hint ? `; ${hint}` : ''}.`
}

/** Shows the way into the organisation, and takes the token out of the address. The history entry keeps the offer for a reload. */
function showMembership() {
  history.replaceState(offer, '', location.pathname)
  heading.textContent = offer.name
  onwardLink.href = new URL(`../#org=${offer.org}`, location.href).href
  onwardLink.textContent = `Continue to ${offer.name}`
  show('You are a member now.')
}

function showSignIn() {
  show(`This invitation is for ${offer.email}. To accept it, sign up or sign in with that address.`, signUpForm, signInForm)
}

/** Reports whether the browser has a session cookie. A user of another issuer has no account, and so gets 404. */
async function hasSession() {
  const me = await send('GET', '../users/me')
  return me.status === 200 || me.code === 'user_not_found'
}

/** @param {HTMLFormElement} form @param {string} [authorization] */
async function accept(form, authorization) {
  const result = await send('POST', 'accept', { token }, authorization)
  if (result.status === 200 || result.code === 'already_member') showMembership()
  else if (result.code === 'invalid_invitation') show(deadLinkText)
  else if (result.status === 401 || result.code === 'wrong_account') showSignIn()
  else show(describeFailure(result), form)
}

/** @param {Record<string, unknown>} fields */
async function signIn({ email, password }) {
  const session = await send('POST', '../sessions', { email, password })
  if (session.code === 'email_not_verified') return show(unverifiedText, signInForm)
  if (session.status !== 201) return show(describeFailure(session), signUpForm, signInForm)
  const authorization = `${session.body.token_type} ${session.body.access_token}`
  await accept(signInForm, authorization)
  // Without a cookie, nothing could use the session after this page.
  if (!(await hasSession())) await send('DELETE', '../sessions/current', undefined, authorization)
}

/** @param {Record<string, unknown>} fields */
async function signUp(fields) {
  const account = await send('POST', '../users', fields)
  if (account.status === 201) await signIn(fields)
  else if (account.code === 'email_taken') show(`${offer.email} has an account already. Sign in with its password.`, signInForm)
  else show(describeFailure(account), signUpForm, signInForm)
}

async function openPage() {
  siteName.textContent = location.host
  if (!token && history.state?.org) {
    offer = history.state
    return showMembership()
  }
  if (!token) return show('This link is not complete. Open the whole link from the mail.')
  statusLine.textContent = 'Checking the link…'
  const result = await send('POST', 'check', { token })
  if (result.status !== 200) return show(result.status === 422 ? deadLinkText : describeFailure(result))
  offer = /** @type {Offer} */ (result.body)
  document.title = heading.textContent = `Join ${offer.name}`
  for (const field of document.querySelectorAll('[name=email]')) field.setAttribute('value', offer.email)
  if (await hasSession()) show(`This invitation is for ${offer.email}.`, acceptForm)
  else showSignIn()
}

/**
 * Runs action with the form's fields when it is submitted, and prevents other submissions meanwhile.
 * @param {HTMLFormElement} form @param {(fields: Record<string, unknown>) => Promise<void>} action
 */
function onSubmit(form, action) {
  form.addEventListener('submit', async event => {
    event.preventDefault()
    if (isBusy) return // a disabled button would lose the focus
    isBusy = true
    statusLine.textContent = 'One moment…' // also makes a screen reader repeat a message that is the same as the last
    await action(Object.fromEntries(new FormData(form)))
    isBusy = false
  })
}

onSubmit(acceptForm, () => accept(acceptForm))
onSubmit(signUpForm, signUp)
onSubmit(signInForm, signIn)
// Opening another link in this tab changes only the fragment, which does not load the page again.
window.addEventListener('hashchange', () => location.reload())
openPage()

export {} // lets the type checker see a module, as the browser does
