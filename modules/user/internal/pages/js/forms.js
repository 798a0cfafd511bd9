// Runs the forms of a page, and shows their results. Users' text enters a page only as text, never as HTML.
import { messageFor, Refusal } from './messages.js'
import { linkPages } from './navigation.js'
import { loadItem, takeItem } from './storage.js'

/** @typedef {Record<string, string>} Fields */

/** @param {string} id */
export const byID = id => /** @type {HTMLElement} */ (document.getElementById(id))

const main = /** @type {HTMLElement} */ (document.querySelector('main'))

/** A page runs one action at a time. It disables no button, because that would lose the focus. */
let isBusy = false

/**
 * Returns the status line of the section that holds an element, or that of the page.
 * @param {Element} element
 */
const statusLineOf = element => /** @type {HTMLElement} */ ((element.closest('section') ?? main).querySelector('[role=status]'))

/**
 * Shows a message in the status line that belongs to an element, and returns that line.
 * @param {string} text @param {Element} element
 */
export function showStatus(text, element = main) {
  const line = statusLineOf(element)
  line.textContent = text
  line.classList.remove('error')
  return line
}

/**
 * Shows an element, and moves the focus to its first empty field, or else to its first button.
 * @param {HTMLElement} element
 */
export function reveal(element) {
  element.hidden = false
  const emptyField = [...element.querySelectorAll('input')].find(field => !field.hidden && !field.value)
  const target = emptyField ?? element.querySelector('button') ?? element
  target.focus()
}

/**
 * Shows an error below its field, or else in the status line.
 * @param {unknown} error @param {Element} origin
 */
function showError(error, origin) {
  const { text, field: name } = messageFor(error)
  const field = [...origin.querySelectorAll('input')].find(each => each.name === name && !each.hidden)
  if (!field) {
    const line = showStatus(text, origin)
    line.classList.add('error')
    line.scrollIntoView({ block: 'nearest' })
    return
  }
  const message = Object.assign(document.createElement('p'), { id: 'field-error', className: 'error', role: 'alert', textContent: text })
  field.closest('label')?.after(message)
  field.setAttribute('aria-invalid', 'true')
  field.setAttribute('aria-describedby', message.id)
  field.focus()
  field.select()
}

function clearMessages() {
  for (const line of document.querySelectorAll('[role=status]')) showStatus('', line)
  document.getElementById('field-error')?.remove()
  const field = document.querySelector('[aria-invalid]')
  field?.removeAttribute('aria-invalid')
  field?.removeAttribute('aria-describedby')
}

/**
 * Returns the values of a form, or throws a Refusal for the first field that is wrong.
 * @param {HTMLElement} form
 */
function readFields(form) {
  /** @type {Fields} */
  const fields = {}
  for (const field of form.querySelectorAll('input')) {
    const value = field.type === 'password' ? field.value : field.value.trim() // a phone's keyboard adds a space after a suggestion
    const { missing, min, max } = field.dataset
    if (field.validity.valueMissing || (field.required && !value)) throw new Refusal(missing ?? '', field.name)
    const length = [...value].length // the server counts code points, but the attribute minlength does not
    if (length < Number(min) || length > Number(max)) throw new Refusal(`The password must have ${min} to ${max} characters.`, field.name)
    if (value) fields[field.name] = value
  }
  return fields
}

/**
 * Runs action with the fields of a form when it is submitted, and shows its error.
 * @param {HTMLElement} form @param {(fields: Fields) => Promise<unknown>} action
 */
export function onSubmit(form, action) {
  form.addEventListener('submit', async event => {
    event.preventDefault()
    if (isBusy) return
    isBusy = true
    clearMessages() // also makes a screen reader repeat a message that is the same as the last
    form.setAttribute('aria-busy', 'true')
    try {
      await action(readFields(form))
    } catch (error) {
      showError(error, form)
    }
    form.removeAttribute('aria-busy')
    isBusy = false
  })
}

/**
 * Returns a copy of a template's element.
 * @param {string} id
 */
export function copyTemplate(id) {
  const template = /** @type {HTMLTemplateElement} */ (byID(id))
  return /** @type {HTMLElement} */ (template.content.firstElementChild?.cloneNode(true))
}

/**
 * Prepares what all pages have, and then runs the page's own start.
 * @param {() => Promise<unknown>} start
 */
export function openPage(start) {
  byID('site').textContent = location.host
  document.title += ` – ${location.host}`
  linkPages()
  showStatus(takeItem('notice') ?? '')
  const emailField = /** @type {HTMLInputElement | null} */ (document.querySelector('[data-suggest]'))
  if (emailField) emailField.value ||= loadItem('email') ?? ''
  // The second click of a double click could hit another button, if the first has changed the page.
  addEventListener('click', event => {
    if (event.detail > 1 && event.target instanceof HTMLButtonElement) event.preventDefault()
  })
  // The button Back may restore a page that was busy when the user left it.
  addEventListener('pageshow', event => event.persisted && location.reload())
  start().catch(error => showError(error, statusLineOf(main)))
}
