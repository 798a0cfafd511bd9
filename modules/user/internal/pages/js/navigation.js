// Leads from page to page, and finally to the address in the parameter return_to.
import { storeItem } from './storage.js'

/** Returns the address to go to at the end, or null if the page has none on this site. It inherits the page's fragment. */
export function returnAddress() {
  const value = new URLSearchParams(location.search).get('return_to')
  if (!value) return null
  try {
    const address = new URL(value, location.href)
    address.hash ||= location.hash
    // A blob: URL can have this origin too.
    return address.origin === location.origin && address.protocol === location.protocol ? address : null
  } catch {
    return null
  }
}

/**
 * Returns the address of another page, which then leads on to returnTo. The fragment stays a fragment, so it reaches no server.
 * @param {string} name @param {URL | null} returnTo
 */
export function pageAddress(name, returnTo = returnAddress()) {
  const address = new URL(name, location.href)
  if (returnTo) {
    address.searchParams.set('return_to', returnTo.pathname + returnTo.search)
    address.hash = returnTo.hash
  }
  return address.href
}

/** Lets the links to other pages pass return_to on. */
export function linkPages() {
  for (const link of document.querySelectorAll('a')) {
    if (link.dataset.page) link.href = pageAddress(link.dataset.page)
  }
}

/** Lets the page behind a mailed link lead on to this page's return_to, if the link is opened in this browser. */
export function keepReturnAddressForMail() {
  storeItem('return_to', returnAddress())
}

/** Returns the parameters in the fragment, and removes them from the address bar and the history. */
export function takeFragment() {
  const parameters = new URLSearchParams(location.hash.slice(1))
  history.replaceState(history.state, '', location.pathname + location.search)
  return parameters
}

/**
 * Goes to another page in place of this one. The promise stays pending, so that no form can be sent again meanwhile.
 * @param {string | URL} address @param {string} [notice] a message for the next built-in page
 * @returns {Promise<never>}
 */
export function leave(address, notice) {
  storeItem('notice', notice ?? null)
  // If only the fragment differs, the browser does not load the page by itself.
  addEventListener('hashchange', () => location.reload())
  location.replace(address)
  return new Promise(() => {})
}
