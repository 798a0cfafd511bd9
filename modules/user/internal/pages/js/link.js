// The pages that a reset or verification link opens. Only the button uses the link up, so a mail scanner that opens it does no harm.
import { hasCode, Problem, send, usesCookie } from './api.js'
import { byID, onSubmit, openPage, reveal, showStatus } from './forms.js'
import { pageAddress, takeFragment } from './navigation.js'
import { loadItem } from './storage.js'

const useForm = byID('use-link')
const requestForm = byID('request-link')
const onwardLink = byID('onward')
const isReset = location.pathname.endsWith('/reset-password')

// The history entry keeps the token for a reload, and later the success.
if (location.hash) history.replaceState({ token: takeFragment().get('token') }, '')
/** @type {string} */
const token = history.state?.token ?? ''

const takenText = 'Another account has this address now, so your account keeps its previous address.'
const deadLinkText = 'This link no longer works. It has expired, was used, or was replaced by a newer one. You can ask for a new link here.'

/**
 * Shows a message and at most one form, and moves the focus to the user's next step.
 * @param {string} message @param {HTMLElement} [form]
 */
function showStep(message, form) {
  showStatus(message)
  for (const each of [useForm, requestForm]) each.hidden = each !== form
  reveal(form ?? onwardLink)
}

function showSuccess() {
  history.replaceState({ done: true }, '')
  showStep(isReset ? 'Your password is set. You can sign in with it now.' : 'Your address is verified.')
}

/** @param {string} address */
function leadToSignIn(address) {
  Object.assign(onwardLink, { href: address, textContent: 'Sign in' })
}

/**
 * Returns the link's state without using the link up.
 * @returns {Promise<'valid' | 'verified' | 'dead' | 'unknown'>}
 */
async function checkLink() {
  try {
    const link = await send('POST', '/users/check-link', { token })
    if (link.sign_in_page) leadToSignIn(link.sign_in_page)
    if (link.valid) return 'valid'
    return link.verified && !isReset ? 'verified' : 'dead'
  } catch (error) {
    return error instanceof Problem && error.status === 422 ? 'dead' : 'unknown' // 422 is for a malformed token
  }
}

onSubmit(useForm, async ({ password }) => {
  try {
    await send('POST', isReset ? '/users/reset-password' : '/users/verify-email', { token, password })
    showSuccess()
  } catch (error) {
    if (error instanceof Problem && error.status === 409) return showStep(takenText)
    if (!hasCode(error, 'invalid_link')) throw error
    // Another tab, or an earlier attempt whose response was lost, may have verified the address.
    if ((await checkLink()) === 'verified') showSuccess()
    else showStep(deadLinkText, requestForm)
  }
})

onSubmit(requestForm, async ({ email }) => {
  await send('POST', isReset ? '/users/reset-link' : '/users/verification-link', { email })
  const condition = isReset ? 'has an account here' : 'has an account here and is not verified yet'
  showStatus(`If ${email} ${condition}, a new link is on its way. Check your spam folder too.`)
})

// Opening another link in this tab changes only the fragment, which does not load the page again.
addEventListener('hashchange', () => location.reload())

openPage(async () => {
  const returnTo = loadItem('return_to')
  // Without a cookie, the built-in sign-in page would not sign the user in to the site.
  if (usesCookie) leadToSignIn(pageAddress('sign-in', returnTo && new URL(returnTo)))
  showStatus('Checking the link…')
  const state = await checkLink()
  if (state === 'verified' || history.state?.done) showSuccess()
  else if (!token) showStep('This link is not complete. Open the whole link from the mail, or ask for a new link here.', requestForm)
  else if (state === 'dead') showStep(deadLinkText, requestForm)
  else showStep('', useForm) // also if the check failed, because the link may still work
})
