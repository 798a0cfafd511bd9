// The page on which users manage how they sign in.
import { hasCode, keepSession, loadOptions, Problem, send, sendAsUser } from './api.js'
import { byID, copyTemplate, onSubmit, openPage, showStatus } from './forms.js'
import { leave, pageAddress, returnAddress } from './navigation.js'
import { handleNewFactors, offerFactors, showRecoveryCodes } from './new-factor.js'
import { goToProvider, newButtonForm } from './session.js'
import { storeItem } from './storage.js'

/**
 * @typedef {{id: string, name: string, email: string, email_verified?: boolean, pending_email?: string, has_no_password?: boolean}} Account
 * @typedef {{id: string, name: string, created_at: string, used_at?: string}} Factor
 * @typedef {{id: string, provider: string, email: string, created_at: string}} Identity
 * @typedef {{id: string, current: boolean, used_at: string, client?: string}} SessionInfo
 */

/** @type {Account} */
let account
/** @type {import('./api.js').Options} */
let offered

const accountPath = () => `/users/${encodeURIComponent(account.id)}`

/** @param {string} time */
const formatTime = time => new Date(time).toLocaleString('en', { dateStyle: 'medium', timeStyle: 'short' })

/**
 * Lets the user sign in and come back, if the error asks for that.
 * @param {unknown} error
 */
function signInIfNeeded(error) {
  const signInPage = pageAddress('sign-in', new URL(location.href))
  if (error instanceof Problem && error.needsToken) return leave(signInPage)
  if (!hasCode(error, 'recent_sign_in_required')) throw error
  storeItem('email', account.email)
  return leave(signInPage, 'Sign in again to confirm that it is you. Then repeat your change.')
}

/** @param {string} method @param {string} path @param {object} [body] */
const call = (method, path, body) => sendAsUser(method, path, body).catch(signInIfNeeded)

/**
 * Returns a row of a list, with a button that deletes the resource at path.
 * @param {{title: string, note: string, button: string, path: string, list: string, done: string}} row
 */
function newRow({ title, note, button: label, path, list, done }) {
  const row = copyTemplate('row')
  row.querySelector('strong')?.append(title)
  row.querySelector('small')?.append(note)
  const form = newButtonForm(label, async () => {
    const reply = await call('DELETE', path)
    keepSession(reply?.session)
    await showChange(done, byID(list))
  })
  form.firstElementChild?.setAttribute('aria-label', `${label}: ${title}`)
  row.append(form)
  return row
}

function showAccount() {
  byID('account').textContent = `Signed in as ${account.name}, ${account.email}`
  const state = account.email_verified ? 'verified' : 'not verified'
  const pending = account.pending_email ? ` It changes to ${account.pending_email} when you open the link that was mailed there.` : ''
  byID('address').textContent = `Your address ${account.email} is ${state}.${pending}`
  byID('verify').hidden = Boolean(account.email_verified) || !offered.sends_mail
  byID('no-password').hidden = !account.has_no_password
  byID('username').setAttribute('value', account.email)
  for (const label of document.querySelectorAll('label')) {
    const field = label.querySelector('input')
    if (field?.name !== 'current_password') continue
    field.required = !account.has_no_password
    label.hidden = !field.required
  }
}

/** @param {{items: Factor[], recovery_codes_left: number}} factors */
function showFactors({ items, recovery_codes_left }) {
  const rows = items.map(f => newRow({
    title: f.name,
    note: `Added ${formatTime(f.created_at)}${f.used_at ? `, last used ${formatTime(f.used_at)}` : ''}`,
    button: 'Remove', path: `/users/me/factors/${encodeURIComponent(f.id)}`, list: 'factors', done: 'The factor is removed.',
  }))
  byID('factors').replaceChildren(...rows)
  byID('renew-codes').hidden = items.length === 0
  byID('codes-left').textContent = `Recovery codes left: ${recovery_codes_left}. New codes replace them.`
  byID('factors-section').hidden = !offerFactors(offered.factors) && items.length === 0
}

/** @param {{items: Identity[]}} identities */
function showIdentities({ items }) {
  const rows = items.map(i => newRow({
    title: offered.providers.find(p => p.name === i.provider)?.title ?? i.provider,
    note: [i.email, `linked ${formatTime(i.created_at)}`].filter(Boolean).join(', '),
    button: 'Unlink', path: `/users/me/identities/${encodeURIComponent(i.id)}`, list: 'identities', done: 'The provider is unlinked.',
  }))
  byID('identities').replaceChildren(...rows)
  const unlinked = offered.providers.filter(p => !items.some(i => i.provider === p.name))
  const buttons = unlinked.map(p => newButtonForm(`Link ${p.title}`, () => goToProvider(p.name, true).catch(signInIfNeeded)))
  byID('providers').replaceChildren(...buttons)
  byID('providers-section').hidden = items.length + unlinked.length === 0
}

/** @param {{items: SessionInfo[]}} sessions */
function showSessions({ items }) {
  const rows = items.filter(s => !s.current).map(s => newRow({
    title: s.client ? `Session at ${s.client}` : 'Session',
    note: `Last active ${formatTime(s.used_at)}`,
    button: 'End', path: `/sessions/${encodeURIComponent(s.id)}`, list: 'sessions', done: 'The session has ended.',
  }))
  byID('sessions').replaceChildren(...rows)
  byID('only-session').hidden = rows.length > 0
}

async function load() {
  account = await call('GET', '/users/me') // first and alone, because it may refresh the session
  const lists = await Promise.all(['/users/me/factors', '/users/me/identities', '/sessions'].map(path => call('GET', path)))
  showAccount()
  showFactors(lists[0])
  showIdentities(lists[1])
  showSessions(lists[2])
}

/**
 * Shows the account after a change, and moves the focus to a message in the section of an element.
 * @param {string} text @param {HTMLElement} element
 */
async function showChange(text, element) {
  await load()
  for (const form of element.closest('section')?.querySelectorAll('form') ?? []) form.reset()
  showStatus(text, element).focus()
}

/** @param {string} path @param {string} notice */
async function deleteAndLeave(path, notice) {
  await call('DELETE', path)
  storeItem('token', null)
  await leave(pageAddress('sign-in'), notice)
}

onSubmit(byID('change-password'), async ({ current_password, password }) => {
  keepSession(await call('PUT', `${accountPath()}/password`, { current_password, password }))
  await showChange('Your password is set, and your other sessions have ended.', byID('change-password'))
})
onSubmit(byID('change-address'), async ({ current_password, email }) => {
  const { pending_email } = await call('PATCH', accountPath(), { current_password, email })
  await showChange(pending_email ? `A link is on its way to ${pending_email}.` : 'Your address is saved.', byID('change-address'))
})
onSubmit(byID('verify'), async () => {
  await send('POST', '/users/verification-link', { email: account.email })
  showStatus(`A link is on its way to ${account.email}.`, byID('verify'))
})
handleNewFactors((path, body) => call('POST', path, body), () => showChange('Your second factors are saved.', byID('factors')))
onSubmit(byID('renew-codes'), async () => showRecoveryCodes((await call('POST', '/users/me/recovery-codes')).recovery_codes))
onSubmit(byID('sign-out'), () => deleteAndLeave('/sessions/current', 'You are signed out.'))
onSubmit(byID('sign-out-everywhere'), () => deleteAndLeave('/sessions', 'You are signed out everywhere.'))
onSubmit(byID('delete-account'), () => deleteAndLeave(accountPath(), 'Your account is deleted.'))

openPage(async () => {
  byID('back').setAttribute('href', returnAddress()?.href ?? '/')
  offered = await loadOptions()
  await load()
  byID('settings').hidden = false
})
