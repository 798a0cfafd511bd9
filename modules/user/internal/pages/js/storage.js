// What one page leaves for another. docs/reference/sign-in-pages.md lists the items, because a program's own pages may use them too.

/** @typedef {'token' | 'sign_in' | 'provider' | 'email' | 'notice' | 'return_to'} ItemName */

/**
 * Only return_to is shared by all tabs, because a mailed link opens in a new tab.
 * @param {ItemName} name
 */
const storageFor = name => (name === 'return_to' ? localStorage : sessionStorage)

/**
 * Stores an item, or removes it if value is null.
 * @param {ItemName} name @param {unknown} value
 */
export function storeItem(name, value) {
  try {
    if (value === null) storageFor(name).removeItem(`holon.${name}`)
    else storageFor(name).setItem(`holon.${name}`, JSON.stringify(value))
  } catch {
    // The browser blocks storage. The pages behind mailed links still work, and the others say that they cannot sign in.
  }
}

/**
 * Returns an item, or null.
 * @param {ItemName} name @returns {any}
 */
export function loadItem(name) {
  try {
    return JSON.parse(storageFor(name).getItem(`holon.${name}`) ?? 'null')
  } catch {
    return null
  }
}

/**
 * Returns an item, and removes it.
 * @param {ItemName} name
 */
export function takeItem(name) {
  const value = loadItem(name)
  storeItem(name, null)
  return value
}
