// Outlets and inlets: where events leave the cluster, and where they come in.
import { address, age, columns, empty, html, many, nothing, number } from './parts.js'

/** @typedef {{id: string, name: string, what: string, place: string, topics: string[], state: string, mood: string, reason?: string}} Outside */

/**
 * outsides are the things on the map that run on no node. An outlet of several modules is one.
 * @param {Picture} map @returns {Outside[]}
 */
export function outsides({ outlets = [], inlets = [] }) {
  const entering = inlets.map(i => ({ ...i, id: `/inlet.${i.name}`, what: `inlet, ${i.kind}`, place: i.from, mood: inletMood(i) }))
  return [...entering, ...[...new Set(outlets.map(o => o.name))].map(name => {
    const parts = outlets.filter(o => o.name === name)
    const { kind, to } = parts[0]
    const reason = parts.find(o => o.reason)?.reason
    const waiting = parts.filter(overflows).reduce((n, o) => n + (o.backlog ?? 0), 0)
    return { id: `/outlet.${name}`, name, what: `outlet, ${kind}`, place: to, topics: parts.flatMap(o => o.topics), reason,
      state: reason ? 'cannot send' : waiting ? `${number(waiting)} waiting` : 'ready', mood: reason || waiting ? 'failing' : 'ready' }
  })]
}

/** @param {Inlet} i */
const inletMood = i => i.state === 'failing' ? 'failing' : i.state === 'receiving' ? 'ready' : 'starting'

/** overflows reports whether more events wait for an outlet than its max_backlog. @param {Outlet} o */
const overflows = o => (o.backlog ?? 0) > o.max_backlog

/** outletTrouble says why an outlet waits, and whether too many events do. @param {Outlet | undefined} o */
export const outletTrouble = o => html`${o?.reason ? html`<p class="reason">waiting for ${age(o.since)}: <bdi>${o.reason}</bdi></p>` : nothing}
  ${o && overflows(o) ? html`<p class="reason">more than ${many(o.max_backlog, 'event')} wait (max_backlog)</p>` : nothing}`

/** inletTable has the state of inlets, and their messages since the start. @param {Inlet[]} inlets */
export const inletTable = inlets => html`<table class="list flow">${columns('Inlet | Feeds | State | Stored> | Repeated> | Parked> | Ignored>')}
  <tbody>${inlets.map(i => html`<tr><td>${i.name}<small class="soft">${i.kind} <bdi>${i.from}</bdi></small></td>
    <td>${i.topics.map(topic => html`<a href=${address('events', { topic })}>${topic}</a> `)}</td>
    <td><span class="state ${inletMood(i)}">${i.state}</span>${i.reason ? html`<p class="reason"><bdi>${i.reason}</bdi></p>` : nothing}</td>
    ${['stored', 'repeated', 'parked', 'ignored'].map(n => html`<td data-name=${n} class="n">${i[n].toLocaleString('en')}</td>`)}</tr>`)}</tbody></table>`

/** outsideDetails describes the chosen outlet or inlet. @param {Outside | undefined} o @param {unknown} lines */
export const outsideDetails = (o, lines) => html`<div class="head"><h2>${o?.name} <span class="soft">${o?.what}</span></h2><a class="button quiet" href="#/">Close</a></div>
  ${o ? html`<p><span class="state ${o.mood}">${o.state}</span> <bdi>${o.place}</bdi></p>
    ${o.reason ? html`<p class="refusal"><bdi>${o.reason}</bdi></p>` : nothing}
    <div class="parts">${lines}<section><h3>Topics</h3>${o.topics.map(topic => html`<a href=${address('events', { topic })}>${topic}</a> `)}</section></div>`
    : empty('No node that answers runs it.')}`
