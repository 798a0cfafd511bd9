// The sign-in page. A provider sends the user back to it, also after linking.
import { hasCode, loadOptions, send, sendAsUser } from './api.js'
import { byID, onSubmit, openPage, reveal, showStatus } from './forms.js'
import { messageFor, Refusal } from './messages.js'
import { keepReturnAddressForMail, leave, linkPages, pageAddress, takeFragment } from './navigation.js'
import { browserHasPasskeys, signInWithPasskey } from './passkeys.js'
import { newProviderButtons, signInWith } from './session.js'
import { takeItem } from './storage.js'

let unverifiedEmail = ''

async function showOptions() {
  const options = await loadOptions()
  byID('providers').replaceChildren(...newProviderButtons(options.providers))
  byID('passkey').hidden = !options.factors.includes('passkey') || !browserHasPasskeys
  byID('to-sign-up').hidden = !options.sign_up_open
  byID('to-forgot-password').hidden = !options.sends_mail
}

/** @param {URLSearchParams} result */
async function finishWithProvider(result) {
  const flow = takeItem('provider')
  if (!flow) throw new Refusal('This sign-in did not begin in this tab, or is over. Begin again.')
  const proof = { ticket: flow.ticket, response: result.get('response') }
  if (flow.link) {
    const notice = await sendAsUser('POST', '/users/me/identities', proof).then(
      () => 'The provider is linked. You can sign in with it now.',
      error => `The provider was not linked. ${messageFor(error).text}`,
    )
    return leave(flow.return_to, notice)
  }
  history.replaceState(null, '', pageAddress('sign-in', flow.return_to && new URL(flow.return_to)))
  linkPages()
  try {
    await signInWith(`/sessions/providers/${encodeURIComponent(result.get('provider') ?? '')}`, proof)
  } catch (error) {
    if (hasCode(error, 'email_not_verified')) {
      keepReturnAddressForMail()
      byID('to-new-link').hidden = false
    }
    if (!hasCode(error, 'email_taken')) throw error
    throw new Refusal('Your address has an account already. Sign in to it as before, and then link the provider on its security page.')
  }
}

onSubmit(byID('sign-in'), async ({ email, password }) => {
  try {
    await signInWith('/sessions', { email, password })
  } catch (error) {
    unverifiedEmail = email
    byID('resend').hidden = !hasCode(error, 'email_not_verified')
    throw error
  }
})
onSubmit(byID('resend'), async () => {
  await send('POST', '/users/verification-link', { email: unverifiedEmail })
  keepReturnAddressForMail()
  showStatus(`A new link is on its way to ${unverifiedEmail}. Check your spam folder too.`)
})
onSubmit(byID('passkey'), () => signInWithPasskey())

openPage(async () => {
  const fragment = new URLSearchParams(location.hash.slice(1))
  try {
    if (fragment.has('provider') && fragment.has('response')) {
      showStatus('One moment…')
      await finishWithProvider(takeFragment())
    }
  } finally {
    reveal(byID('sign-in'))
    await showOptions()
  }
})
