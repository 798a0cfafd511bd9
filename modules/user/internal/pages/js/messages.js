// Puts failures into words for a user. The API's own texts are for programmers, so they are only the fallback.
import { Problem } from './api.js'

/** @typedef {{text: string, field?: string}} Message */

/** Refusal is a failure whose message is meant for the user. */
export class Refusal extends Error {
  /** @param {string} message @param {string} [field] the name of the field that the message is about */
  constructor(message, field) {
    super(message)
    this.field = field
  }
}

/** @type {Record<string, Message>} */
const messagesByCode = {
  wrong_credentials: { field: 'password', text: 'The email address or the password is wrong.' },
  wrong_password: { field: 'current_password', text: 'This password is wrong.' },
  wrong_code: { field: 'code', text: 'This code is wrong, or was used already.' },
  email_taken: { field: 'email', text: 'This address has an account already.' },
  email_not_verified: { text: 'First open the link in the mail that verifies your address. Then sign in.' },
  account_suspended: { text: 'This account is suspended.' },
  sign_up_closed: { text: 'This site does not let you create an account.' },
  sign_in_expired: { text: 'That took too long. Begin again.' },
  factor_key_missing: { text: 'This site cannot check the codes of your app at the moment. Use a recovery code.' },
  provider_unavailable: { text: 'This provider does not work at the moment. Try again later.' },
  mail_not_set_up: { text: 'This site cannot send mail.' },
}

/**
 * Returns the message for an error.
 * @param {unknown} error @returns {Message}
 */
export function messageFor(error) {
  if (error instanceof Refusal) return { text: error.message, field: error.field }
  if (!(error instanceof Problem)) {
    reportError(error)
    return { text: 'That did not work. Load the page again.' }
  }
  if (error.code in messagesByCode) return messagesByCode[error.code]
  if (error.code === 'site_not_trusted') return { text: `That does not work at this address. Use a password, or ${error.body.hint}.` }
  const when = describeWait(error.retryAfterSeconds)
  if (error.code === 'too_many_mails') {
    return { text: `No mail was sent, because too many were requested. Use the link in the newest mail, or try again ${when}.` }
  }
  if (error.status === 429) return { text: `There were too many attempts. Try again ${when}.` }
  if (error.status >= 500 || !error.message) return { text: 'The site has a problem or cannot be reached. Try again in a moment.' }
  return messageForInput(error)
}

/** @param {Problem} problem @returns {Message} */
function messageForInput(problem) {
  /** @type {{location?: string, message: string} | undefined} */
  const invalid = problem.body.errors?.[0]
  const field = invalid?.location?.split('.').at(-1)
  if (field === 'email') return { field, text: 'This is not a valid email address. Check it for typing mistakes.' }
  const text = invalid && problem.message === 'validation failed' ? `this is not valid: ${invalid.message}` : problem.message
  return { field, text: `${text[0].toUpperCase()}${text.slice(1)}.` }
}

/** @param {number} seconds */
function describeWait(seconds) {
  const minutes = Math.ceil(seconds / 60)
  return minutes > 1 ? `in ${minutes} minutes` : 'in a minute'
}
