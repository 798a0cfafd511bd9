// The page that completes a sign-in with a second factor. If the program requires a factor and the account has none, it sets one up.
import { hasCode, loadOptions, send } from './api.js'
import { byID, onSubmit, openPage, reveal, showStatus } from './forms.js'
import { leave, pageAddress } from './navigation.js'
import { handleNewFactors, offerFactors } from './new-factor.js'
import { browserHasPasskeys, signInWithPasskey } from './passkeys.js'
import { leaveSignedIn, signInWith } from './session.js'
import { loadItem, storeItem } from './storage.js'

/**
 * The error with which the first step of the sign-in has ended.
 * @type {{code: string, sign_in_token: string, factors?: string}}
 */
const pending = loadItem('sign_in')

/**
 * Returns to the sign-in page if the error says that the sign-in has expired.
 * @param {unknown} error
 */
function restartIfExpired(error) {
  if (!hasCode(error, 'sign_in_expired')) throw error
  storeItem('sign_in', null)
  return leave(pageAddress('sign-in'), 'That took too long. Sign in again.')
}

/** @param {string} path @param {object} body */
const postWithToken = (path, body) => send('POST', path, { ...body, sign_in_token: pending.sign_in_token }).catch(restartIfExpired)

/** @param {import('./forms.js').Fields} fields */
function useCode({ code }) {
  const body = { sign_in_token: pending.sign_in_token, code: code.replaceAll(' ', '') }
  return signInWith('/sessions/second-factor', body).catch(restartIfExpired)
}

function showFactors() {
  const kinds = pending.factors?.split(' ') ?? []
  byID('use-factor').hidden = false
  byID('passkey').hidden = !kinds.includes('passkey') || !browserHasPasskeys
  if (kinds.includes('totp')) return reveal(byID('totp'))
  if (!byID('passkey').hidden) return reveal(byID('passkey'))
  byID('recovery').closest('details')?.setAttribute('open', '')
  reveal(byID('recovery'))
}

async function showSetup() {
  const { factors } = await loadOptions()
  if (!offerFactors(factors)) return showStatus('This site requires a second factor, but none can be set up here. Contact its operator.')
  byID('set-up-factor').hidden = false
  showStatus('This site requires a second factor. Set one up to finish signing in.').focus()
}

onSubmit(byID('totp'), useCode)
onSubmit(byID('recovery'), useCode)
onSubmit(byID('passkey'), () => signInWithPasskey(pending.sign_in_token).catch(restartIfExpired))
handleNewFactors(postWithToken, leaveSignedIn)

openPage(async () => {
  if (!pending) await leave(pageAddress('sign-in'))
  else if (pending.code === 'second_factor_setup_required') await showSetup()
  else showFactors()
})
