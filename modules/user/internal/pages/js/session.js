// The last steps of every sign-in, and the way to a provider.
import { hasCode, keepSession, Problem, send, sendAsUser, usesCookie } from './api.js'
import { copyTemplate, onSubmit } from './forms.js'
import { Refusal } from './messages.js'
import { leave, pageAddress, returnAddress } from './navigation.js'
import { storeItem } from './storage.js'

/** These pages can use the token of this tab. */
const pagesForToken = ['security', '../invitations/accept'].map(path => new URL(path, location.href).pathname)

/**
 * Sends a request that signs in. It then goes on to the second factor, or to the page that the user came for.
 * @param {string} path @param {object} body
 */
export async function signInWith(path, body) {
  try {
    keepSession(await send('POST', path, body))
  } catch (error) {
    if (!hasCode(error, 'second_factor_required', 'second_factor_setup_required')) throw error
    storeItem('sign_in', /** @type {Problem} */ (error).body)
    await leave(pageAddress('second-factor'))
  }
  await leaveSignedIn()
}

/** Goes to the page that the user came for. Without a cookie, that page would not know the user, so the security page takes its place. */
export async function leaveSignedIn() {
  await sendAsUser('GET', '/users/me').catch(error => {
    if (error instanceof Problem && error.needsToken) {
      throw new Refusal('Your browser did not keep the sign-in. It must accept cookies, and the address must begin with https.')
    }
  })
  for (const name of /** @type {const} */ (['sign_in', 'email', 'return_to'])) storeItem(name, null)
  const address = returnAddress()
  if (usesCookie) return leave(address ?? '/')
  return leave(address && pagesForToken.includes(address.pathname) ? address : pageAddress('security'))
}

/**
 * Goes to a provider, which sends the user back to the sign-in page.
 * @param {string} name @param {boolean} isLink true to link the provider to the signed-in account, and to return to this page
 */
export async function goToProvider(name, isLink) {
  const path = `/sessions/providers/${encodeURIComponent(name)}/challenge`
  const { url, ticket } = await (isLink ? sendAsUser('POST', path, { link: true }) : send('POST', path, {}))
  storeItem('provider', { ticket, link: isLink, return_to: isLink ? location.href : returnAddress() })
  location.assign(url)
  await new Promise(() => {}) // a second challenge would replace the ticket
}

/**
 * Returns a form that has only a button.
 * @param {string} label @param {() => Promise<unknown>} action
 */
export function newButtonForm(label, action) {
  const form = copyTemplate('button-form')
  form.firstElementChild?.append(label)
  onSubmit(form, action)
  return form
}

/**
 * Returns a button for each provider, which signs in or creates an account.
 * @param {import('./api.js').Provider[]} providers
 */
export function newProviderButtons(providers) {
  return providers.map(p => newButtonForm(`Continue with ${p.title}`, () => goToProvider(p.name, false)))
}
