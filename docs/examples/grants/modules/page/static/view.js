// Draws the page. Users' text enters it only as text nodes, never as HTML.

/**
 * @typedef {{id: string, name: string, roles: string[]}} User
 * @typedef {{id: string, name: string, roles: string[]}} Foundation
 * @typedef {{user: string, name: string, email: string, roles: string[]}} Member
 * @typedef {{id: number, name: string, cents: number, available_cents: number}} Fund
 * @typedef {{id: string, name: string, content_type: string, bytes: number, url: string}} Attachment
 * @typedef {{reviewer: string, score: number, comment: string}} Review
 * @typedef {{id: number, title: string, summary: string, fund_id: number, cents: number, owner: string, applicant: string,
 *   status: string, granted_cents: number | null, cancel_reason: string, submitted_at: string | null}} Application
 */

/** @param {string} name a part of the address's fragment, which is like #org=ID&application=7 */
export const selected = name => new URLSearchParams(location.hash.slice(1)).get(name) ?? ''

/** The foundation does not change until the page is loaded again. Its routes begin with base. */
export const org = selected('org')
export const base = `/orgs/${encodeURIComponent(org)}`

/** @param {number | 'new'} application */
export const linkTo = application => `#org=${org}&application=${application}`

/** @param {string} id */
export const byID = id => /** @type {HTMLElement} */ (document.getElementById(id))

/** @param {string} id */
export const form = id => /** @type {HTMLFormElement} */ (byID(id))

/** @param {User} me */
export const isAdmin = me => me.roles.includes('admin') || me.roles.includes('owner')

/** @param {number} cents */
const euros = cents => (cents / 100).toLocaleString('en', { style: 'currency', currency: 'EUR' })

/**
 * @param {string} tag
 * @param {object} properties
 * @param {(Node | string)[]} children
 */
function element(tag, properties, ...children) {
  const created = Object.assign(document.createElement(tag), properties)
  created.append(...children)
  return created
}

/**
 * Returns a list item with two lines of text, and further content beside them.
 * @param {Node | string} heading
 * @param {string} note
 * @param {(Node | string)[]} beside
 */
const item = (heading, note, ...beside) => element('li', {}, element('div', {}, heading, element('small', {}, note)), ...beside)

/** Lets the links to the user module's pages lead back to what this page shows now. */
export function linkBack() {
  for (const link of document.querySelectorAll('a')) {
    if ('returns' in link.dataset) link.href = `${link.pathname}?return_to=/${location.hash}`
  }
}

/**
 * @param {Foundation[]} foundations those of which the user is a member
 * @param {User} me
 */
export function showAccount(foundations, me) {
  byID('me').textContent = [me.name, ...me.roles].join(' · ')
  const options = foundations.map(f => new Option(f.name, f.id, false, f.id === org))
  byID('switch').replaceChildren(new Option('Your foundations', org), ...options, new Option('Start a new one', ''))
  byID('admin').hidden = !isAdmin(me)
}

/**
 * @param {Member[]} members
 * @param {(m: Member) => void} remove
 */
export function showMembers(members, remove) {
  byID('members').replaceChildren(...members.map(m =>
    item(m.name, [m.email, ...m.roles].join(' · '), element('button', { className: 'quiet', onclick: () => remove(m) }, 'Remove'))))
}

/** @param {Application[]} applications */
export function showApplications(applications) {
  byID('applications').replaceChildren(...applications.map(a =>
    item(element('a', { href: linkTo(a.id) }, a.title), `${a.applicant} · ${euros(a.cents)}`,
      element('span', { className: `status ${a.status}` }, a.status))))
}

/** @param {Fund[]} funds */
export function showFundChoices(funds) {
  const options = () => funds.map(f => new Option(f.name, String(f.id)))
  byID('filter-fund').replaceChildren(new Option('Any fund', ''), ...options())
  byID('proposal-fund').replaceChildren(...options())
}

/**
 * @param {Fund[]} funds
 * @param {User} me
 */
export function showFunds(funds, me) {
  byID('funds').replaceChildren(...funds.map(f =>
    item(f.name, `${euros(f.available_cents)} of ${euros(f.cents)} available`,
      isAdmin(me) ? element('a', { href: `${base}/funds/${f.id}/payouts.csv`, download: '' }, 'Payouts') : '')))
}

/**
 * Shows an application with the actions that the user may take, or an empty form for a new one.
 * @param {Application | null} a
 * @param {User} me
 */
export function showApplication(a, me) {
  const isDraft = !a || a.status === 'draft'
  byID('title').textContent = a?.title ?? 'New application'
  byID('status').textContent = a?.status ?? ''
  byID('status').className = `status ${a?.status}`
  byID('facts').textContent = a ? facts(a) : ''
  byID('summary').textContent = isDraft ? '' : a.summary
  byID('proposal').hidden = !isDraft
  byID('saved').hidden = !a
  byID('draft-actions').hidden = !isDraft
  byID('judging').hidden = !a || !mayJudge(a, me)
  byID('review').hidden = a?.status !== 'submitted' || !me.roles.includes('reviewer')
  byID('decision').hidden = a?.status !== 'reviewed' || !isAdmin(me)
}

/**
 * @param {Application} a
 * @param {User} me
 */
export const mayJudge = (a, me) => a.owner !== me.id

/** @param {Application} a */
function facts(a) {
  const submitted = a.submitted_at && `submitted ${new Date(a.submitted_at).toLocaleDateString('en', { dateStyle: 'medium' })}`
  const granted = a.status !== 'cancelled' && a.granted_cents && `${euros(a.granted_cents)} granted`
  const cancelled = a.cancel_reason && `cancelled because ${a.cancel_reason}`
  return [`${a.applicant} asks for ${euros(a.cents)}`, submitted, granted, cancelled].filter(Boolean).join(' · ')
}

/** @param {Application} a */
export function fillProposal(a) {
  const values = { title: a.title, summary: a.summary, fund_id: a.fund_id, euros: a.cents / 100 }
  for (const [name, value] of Object.entries(values)) {
    const field = /** @type {HTMLInputElement} */ (form('proposal').elements.namedItem(name))
    field.value = String(value)
  }
}

/**
 * @param {Attachment[]} documents
 * @param {((d: Attachment) => void) | null} remove null if the documents can no longer change
 */
export function showDocuments(documents, remove) {
  const list = byID('documents')
  const shown = JSON.stringify([documents, Boolean(remove)])
  if (list.dataset.shown === shown) return // drawing again would stop a video
  list.dataset.shown = shown
  list.replaceChildren(...documents.map(d =>
    item(element('a', { href: d.url }, d.name), `${Math.ceil(d.bytes / 1000).toLocaleString('en')} kB`,
      remove ? element('button', { className: 'quiet', onclick: () => remove(d) }, 'Remove') : '',
      d.content_type.startsWith('video/') ? element('video', { src: d.url, controls: true, preload: 'metadata' }) : '')))
}

/** @param {Review[]} reviews */
export function showReviews(reviews) {
  byID('reviews').replaceChildren(...reviews.map(r => item(r.comment, r.reviewer, `${r.score} of 5`)))
}
