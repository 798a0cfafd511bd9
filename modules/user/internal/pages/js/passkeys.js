// Lets the browser create and use passkeys.
import { send } from './api.js'
import { Refusal } from './messages.js'
import { signInWith } from './session.js'

export const browserHasPasskeys = Boolean(globalThis.PublicKeyCredential?.parseRequestOptionsFromJSON)

/**
 * Returns the JSON of the credential that the user chooses.
 * @param {Promise<Credential | null>} prompt
 */
async function awaitCredential(prompt) {
  try {
    return /** @type {PublicKeyCredential} */ (await prompt).toJSON()
  } catch (error) {
    const isDuplicate = error instanceof DOMException && error.name === 'InvalidStateError'
    throw new Refusal(isDuplicate ? 'This device has a passkey for your account already.' : 'No passkey was used. You can try again.')
  }
}

/** @param {PublicKeyCredentialCreationOptionsJSON} options */
export function createPasskey(options) {
  return awaitCredential(navigator.credentials.create({ publicKey: PublicKeyCredential.parseCreationOptionsFromJSON(options) }))
}

/** @param {string} [signInToken] the sign-in for which the passkey is the second factor; without one, the passkey signs in alone */
export async function signInWithPasskey(signInToken) {
  const { ticket, options } = await send('POST', '/sessions/passkey/challenge', { sign_in_token: signInToken })
  const publicKey = PublicKeyCredential.parseRequestOptionsFromJSON(options)
  const credential = await awaitCredential(navigator.credentials.get({ publicKey }))
  await signInWith('/sessions/passkey', { ticket, credential })
}
