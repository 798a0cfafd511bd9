// The script of links.html, the page that a reset or verification link opens. All paths are relative to the page, because a proxy may
// serve the gateway under a prefix.

const statusLine = /** @type {HTMLElement} */ (document.getElementById('status'))
const siteName = /** @type {HTMLElement} */ (document.getElementById('site'))
const onwardLink = /** @type {HTMLAnchorElement} */ (document.getElementById('onward'))
const useForm = /** @type {HTMLFormElement} */ (document.getElementById('use-link'))
const requestForm = /** @type {HTMLFormElement} */ (document.getElementById('request-link'))
const emailField = /** @type {HTMLInputElement} */ (requestForm.querySelector('input'))
/** Only the reset page has this field. */
const passwordField = useForm.querySelector('input')
const token = new URLSearchParams(location.hash.slice(1)).get('token') ?? ''

const deadLinkText = 'This link no longer works. It has expired, was used, or was replaced by a newer one. You can ask for a new link here.'
const checkTimeoutMs = 10_000

/**
 * Posts JSON, and returns null if no response arrives.
 * @param {string} path @param {object} body @param {AbortSignal} [signal]
 */
function post(path, body, signal) {
  const headers = { 'Content-Type': 'application/json' }
  return fetch(path, { method: 'POST', credentials: 'omit', headers, body: JSON.stringify(body), signal }).catch(() => null)
}

/**
 * Shows a message and at most one form, and moves the focus to the user's next step.
 * @param {string} message @param {HTMLFormElement} [form]
 */
function show(message, form) {
  statusLine.textContent = message
  for (const each of [useForm, requestForm]) each.hidden = each !== form
  const nextStep = form ? (form.querySelector('input') ?? form.querySelector('button')) : onwardLink
  nextStep?.focus()
}

/** Shows the success, and takes the token out of the address. The history entry remembers the success for a reload. */
function showSuccess() {
  history.replaceState({ done: true }, '', location.pathname)
  show(useForm.dataset.done ?? '')
}

/**
 * Asks for the link's state without using the link up, and points onwardLink to the sign-in page if the site has one.
 * @returns {Promise<'valid' | 'verified' | 'dead' | 'unknown'>}
 */
async function checkLink() {
  const response = await post('check-link', { token }, AbortSignal.timeout?.(checkTimeoutMs))
  if (response?.status === 422) return 'dead' // the token is malformed
  /** @type {{valid?: boolean, verified?: boolean, sign_in_page?: string} | null} */
  const link = response?.ok ? await response.json().catch(() => null) : null
  if (link?.sign_in_page) Object.assign(onwardLink, { href: link.sign_in_page, textContent: 'Sign in' })
  if (link?.valid) return 'valid'
  if (link?.verified && !passwordField) return 'verified'
  return link?.valid === false ? 'dead' : 'unknown'
}

async function openPage() {
  siteName.textContent = location.host
  document.title += ` – ${location.host}`
  statusLine.textContent = 'Checking the link…'
  const state = await checkLink()
  if (state === 'verified' || (!token && history.state?.done)) showSuccess()
  else if (!token) show('This link is not complete. Open the whole link from the mail, or ask for a new link here.', requestForm)
  else if (state === 'dead') show(deadLinkText, requestForm)
  else show('', useForm) // also if the check failed, because the link may still work
}

async function useLink() {
  if (passwordField) {
    const { min, max } = passwordField.dataset
    const length = [...passwordField.value].length // the server counts code points, but the attribute minlength does not
    if (length < Number(min) || length > Number(max)) return show(`The password must have ${min} to ${max} characters.`, useForm)
  }
  const response = await post(location.pathname, { token, password: passwordField?.value })
  if (response?.ok) return showSuccess()
  if (response?.status === 409) return show('Another account has this address now, so your account keeps its previous address.')
  if (response?.status !== 422) return show('That did not work, because the site has a problem or cannot be reached. Try again in a moment.', useForm)
  /** @type {{code?: string, detail?: string} | null} */
  const problem = await response.json().catch(() => null)
  if (passwordField && problem?.detail && problem.code !== 'invalid_link') return show(problem.detail, useForm)
  // Another tab, or an earlier attempt whose response was lost, may have verified the address.
  if ((await checkLink()) === 'verified') showSuccess()
  else show(deadLinkText, requestForm)
}

async function requestLink() {
  const email = emailField.value.trim()
  const response = await post(passwordField ? 'reset-link' : 'verification-link', { email })
  const minutes = Math.ceil(Number(response?.headers.get('Retry-After')) / 60)
  const when = minutes > 0 ? `in ${minutes} ${minutes === 1 ? 'minute' : 'minutes'}` : 'later'
  /** @type {Record<number, string>} */
  const messages = {
    202: `If ${email} has an account here${passwordField ? '' : ' and is not verified yet'}, a new link is on its way. Check your spam folder too.`,
    422: 'No mail was sent, because this is not a valid email address. Check it for typing mistakes.',
    429: `No mail was sent, because too many were requested. If you got a newer mail, use its link. Otherwise try again ${when}.`,
    503: 'This site cannot send mail at the moment. Try again later.',
  }
  show(messages[response?.status ?? 0] ?? 'The site has a problem or cannot be reached, so the mail may not come. Try again in a moment.', requestForm)
}

/**
 * Runs action when the form is submitted, and prevents a second submission meanwhile.
 * @param {HTMLFormElement} form @param {() => Promise<void>} action
 */
function onSubmit(form, action) {
  let busy = false // a disabled button would lose the focus
  form.addEventListener('submit', async event => {
    event.preventDefault()
    if (busy) return
    busy = true
    statusLine.textContent = 'One moment…' // also makes a screen reader repeat a message that is the same as the last
    await action()
    busy = false
  })
}

onSubmit(useForm, useLink)
onSubmit(requestForm, requestLink)
// Opening another link in this tab changes only the fragment, which does not load the page again.
window.addEventListener('hashchange', () => location.reload())
openPage()
