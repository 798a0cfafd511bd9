// The forms that add a second factor, for the security page and for a setup that the program requires.
import { keepSession } from './api.js'
import { byID, onSubmit } from './forms.js'
import { browserHasPasskeys, createPasskey } from './passkeys.js'

/**
 * Shows the buttons for the kinds of factor that work here. It returns false if there is none.
 * @param {string[]} kinds
 */
export function offerFactors(kinds) {
  byID('add-totp').hidden = !kinds.includes('totp')
  byID('add-passkey').hidden = !kinds.includes('passkey') || !browserHasPasskeys
  return !byID('add-totp').hidden || !byID('add-passkey').hidden
}

/**
 * Shows new recovery codes, until the user has saved them.
 * @param {string[]} codes
 */
export function showRecoveryCodes(codes) {
  byID('recovery-list').replaceChildren(...codes.map(code => Object.assign(document.createElement('li'), { textContent: code })))
  byID('new-factor').hidden = true
  byID('recovery-codes').hidden = false
  byID('recovery-heading').focus()
}

function closeTOTPForm() {
  /** @type {HTMLFormElement} */ (byID('confirm-totp')).reset()
  byID('confirm-totp').hidden = true
  byID('totp-qr').removeAttribute('src')
  byID('totp-link').removeAttribute('href')
  byID('totp-secret').textContent = ''
}

/**
 * Connects the forms.
 * @param {(path: string, body: object) => Promise<any>} post sends a request with the proof of who the user is
 * @param {() => Promise<unknown>} finish runs when a factor is added, and the user has saved any recovery codes
 */
export function handleNewFactors(post, finish) {
  let totpTicket = ''

  /** @param {object} factor */
  async function add(factor) {
    const { session, recovery_codes } = await post('/users/me/factors', factor)
    keepSession(session)
    closeTOTPForm()
    if (recovery_codes?.length) showRecoveryCodes(recovery_codes)
    else await finish()
  }

  onSubmit(byID('add-totp'), async () => {
    const { ticket, secret, uri, qr } = await post('/users/me/factors/challenge', { kind: 'totp' })
    totpTicket = ticket
    byID('totp-qr').setAttribute('src', qr)
    byID('totp-link').setAttribute('href', uri)
    byID('totp-secret').textContent = secret.replace(/.{4}(?=.)/g, '$& ')
    byID('confirm-totp').hidden = false
    byID('totp-heading').focus()
  })
  onSubmit(byID('confirm-totp'), ({ code }) => add({ ticket: totpTicket, code: code.replaceAll(' ', '') }))
  onSubmit(byID('add-passkey'), async ({ name }) => {
    const { ticket, options } = await post('/users/me/factors/challenge', { kind: 'passkey' })
    await add({ ticket, name, credential: await createPasskey(options) })
  })
  onSubmit(byID('recovery-codes'), async () => {
    await finish()
    byID('recovery-codes').hidden = true
    byID('recovery-list').replaceChildren()
    byID('new-factor').hidden = false
  })
}
