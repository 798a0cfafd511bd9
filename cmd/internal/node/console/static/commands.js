// @ts-check
// Turns a command as the manual writes it into one that works as copied, from any folder.
import { get, program } from './node.js'

/**
 * A Place says where a terminal finds a node. It is remote if the node may run on another machine.
 * @typedef {{dataDir: string, remote: boolean}} Place
 */

/** meta returns a value that the node has written into the page. @param {string} name */
const meta = name => document.querySelector(`meta[name="${name}"]`)?.getAttribute('content') ?? ''

const ownNode = meta('node')
/** @type {Place} */
const ownPlace = { dataDir: meta('data-dir'), remote: false }
/** @type {Map<string, Place>} */
const places = new Map([[ownNode, ownPlace]])
/** The nodes whose places were asked for recently. @type {Set<string>} */
const requested = new Set()
const retryAfterMs = 10_000
let isLoading = false

/** placeChanges gets the event "change" when the page has learned where other nodes keep their data. */
export const placeChanges = new EventTarget()

/** The commands that refuse the flag --data-dir. */
const withoutDataDir = /^(openapi|new|get|demo|chaos|man|version|completion|help)\b/
/** The commands that are meant for this node, if they name no other. */
const forOwnNode = /^(console|registry release)\b/
/** The commands that the node suggests in its hints. */
const suggested = /^(console|members|describe|move|restart|events (ls|due|retry|replay)|flows ls|schedules (ls|run))\b/
const placeholder = / (DIR|NAME|ADDRESS|EMAIL|LOGFILE)( |$)/
const nodeFlag = / --node ([\w.-]+)( |$)/
/** A relative data dir in a command of the node is the node's own. */
const relativeDataDirFlag = / --data-dir (?!'?\/)('([^']|'\\'')*'|\S+)/

/** quoted is a word as a shell takes it. @param {string} word */
export const quoted = word => /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`

/** loadPlaces asks all nodes for their data dirs. */
async function loadPlaces() {
  isLoading = true
  /** @type {{nodes: Member[]}} */
  const { nodes } = await get('/cluster').catch(() => ({ nodes: [] }))
  for (const { node, address, status } of nodes) {
    if (status && node !== ownNode) {
      places.set(node, { dataDir: status.absolute_data_dir ?? status.data_dir, remote: !/^(127\.|\[::1\])/.test(address) })
    }
  }
  isLoading = false
  placeChanges.dispatchEvent(new Event('change'))
}

/**
 * placeOf returns where a terminal finds a node. Until that is known, it guesses that the node shares this node's data dir.
 * @param {string} node @returns {Place}
 */
function placeOf(node) {
  if (!places.has(node) && !requested.has(node)) {
    requested.add(node)
    setTimeout(() => requested.delete(node), retryAfterMs)
    if (!isLoading) loadPlaces()
  }
  return places.get(node) ?? ownPlace
}

/**
 * runnable completes a command that begins with "holon" or the program's name. It puts in how the program is called, and the flags that
 * lead to the node. In the result, complete is false if the user must still fill in a placeholder. remoteNode names the node on whose
 * machine the command must run, if that may be another machine.
 * @param {string} text @returns {{line: string, complete: boolean, remoteNode?: string}}
 */
export function runnable(text) {
  const name = ['holon ', `${program} `].find(prefix => text.startsWith(prefix))
  if (!name) return { line: text, complete: true }
  if (placeholder.test(text)) return { line: `${program} ${text.slice(name.length)}`, complete: false }
  // Flags must come before a "--", which ends them.
  const [flags, ...operands] = text.slice(name.length).split(' -- ')
  let args = flags

  const node = nodeFlag.exec(args)?.[1]
  if (!node && forOwnNode.test(args)) args += ` --node ${quoted(ownNode)}`
  const place = placeOf(node ?? ownNode)
  args = args.replace(relativeDataDirFlag, '')
  if (place.dataDir && !withoutDataDir.test(args) && !args.includes(' --data-dir ')) args += ` --data-dir ${quoted(place.dataDir)}`
  const line = `${quoted(meta('executable') || program)} ${[args, ...operands].join(' -- ')}`
  return { line, complete: true, remoteNode: place.remote ? node : undefined }
}

/**
 * splitHint finds the command in a hint, as in "to run it again: holon schedules run shop.mail" or "holon members lists the nodes". It
 * returns the text before the command, the command, and the text after it. A hint can quote a client's text, so only the usual suggestions
 * count, and only if they have no character that a shell treats specially.
 * @param {string} hint @returns {[string, string, string] | undefined}
 */
export function splitHint(hint) {
  const match = /^(.*(?::|→|with) )(\S+) ([a-z][\w .,:/=@+-]*)$/s.exec(hint) ?? /^()(\S+) ([a-z -]+?)( (?:lists|shows) .*)$/.exec(hint)
  const [, before = '', name, args = '', after = ''] = match ?? []
  return (name === 'holon' || name === program) && suggested.test(args) ? [before, `holon ${args}`, after] : undefined
}
