// Nodes: a table that stays quick at a hundred rows, and all that one of them says of itself.
import { incidentList } from './incidents.js'
import { desk, feed, get } from './node.js'
import { act, address, at, columns, command, empty, head, html, many, nothing, only, quoted, refusal, repeat, size, watched, withCommand } from './parts.js'

/** @param {URLSearchParams} query */
export function open(query, again) {
  const chosen = query.get('node') || ''
  const list = watched(async () => /** @type {{asked: string, nodes: Member[]}} */ (await get('/cluster')), again, undefined, 15)
  // The status of all nodes is too large to poll often. The map's feed is small, and tells when a node has changed.
  /** @type {Picture | undefined} */
  let map
  let states = ''
  const follow = next => {
    if (states && states !== next) list.refresh()
    states = next
    again()
  }
  const stop = feed('/pulse', next => {
    map = next
    follow(JSON.stringify(next.rows))
  }, () => follow('no answer'))

  function view() {
    if (!list.data) return list.failure('Nodes')
    const { asked } = list.data
    const nodes = withLostNodes(list.data.nodes, map?.rows)
    const incidents = incidentList(map?.incidents?.filter(i => !chosen || i.nodes.includes(chosen)))
    const one = nodes.find(n => n.node === chosen)
    if (chosen) return one ? single(one, list, incidents) : html`${head('Node', html`<a class="button" href="#/nodes">All nodes</a>`)}<section class="sheet">${empty(html`No node is called <bdi>${chosen}</bdi>.`, html`Node <bdi>${asked}</bdi> knows ${many(nodes.length, 'node')}.`)}</section>${incidents}`
    return html`${head('Nodes', list.tools())}
      <p class="soft">${many(nodes.length, 'node')}, as node <bdi>${asked}</bdi> sees them.</p>${refusal(list.fault)}
      <section class="sheet"><table class="list">${columns('Node | Modules | Release | Up | Heap> | Disk free> | Backup | Log')}
        <tbody>${repeat(nodes, n => `${n.node} ${n.address}`, n => html`<tr><td><a class="state ${health(n)}" href=${address('nodes', { node: n.node })}><bdi>${n.node}</bdi></a>${health(n) === 'ready' ? nothing : html`<small>${n.status && n.state === 'ready' ? 'unwell' : n.state}</small>`}</td>
          ${n.status ? html`<td>${n.status.modules.map(m => html`<span class=${m.well ? '' : 'failing'}>${m.name}</span> `)}</td><td>${n.status.version}</td><td>${n.status.uptime}</td>
            <td class="n">${size(n.status.process.heap_bytes)}</td><td class="n ${n.status.disk?.low ? 'failing' : ''}">${n.status.disk ? size(n.status.disk.free_bytes) : '–'}</td>
            <td>${n.status.backup_fault ? html`<span class="failing">failed</span>` : n.status.backup ? at(n.status.backup.taken_at) : html`<span class="soft">none</span>`}</td><td>${n.status.log.level}</td>`
    : html`<td colspan="7" class="failing"><bdi>${n.fault || 'It does not answer.'}</bdi></td>`}</tr>`)}</tbody></table></section>
      ${incidents}`
  }
  return {
    view,
    close() {
      stop()
      list.close()
    },
  }
}

/** withLostNodes adds the nodes that have left the cluster, but that the map still shows. @param {Member[]} members @param {Row[]} [rows] @returns {Member[]} */
function withLostNodes(members, rows = []) {
  const lost = rows.filter(r => r.state === 'lost' && r.nodes === 1 && !members.some(n => n.node === r.id))
  return [...lost.map(r => ({ node: r.id, address: '', state: r.state, fault: 'It has left the cluster.' })), ...members]
}

/** @param {Member} n */
const health = n => !n.status ? 'failing' : n.status.draining_since ? 'draining' : n.status.modules.every(m => m.well) && n.status.ready ? 'ready' : 'failing'

/** single is all that a node says, and what can be done to it. @param {Member} n @param {ReturnType<typeof watched>} list */
function single(n, list, incidents) {
  const s = n.status
  const draining = s?.draining_since
  const tools = html`<a class="button" href="#/nodes">All nodes</a> ${list.tools()}`
  if (!s) return html`${head(html`<bdi>${n.node}</bdi>`, tools)}<section class="sheet"><p class="refusal"><bdi>${n.fault || 'It does not answer.'}</bdi></p></section>${incidents}`
  const { modules, moves, limits, gateway, events, absolute_data_dir, ...rest } = s
  return html`${head(html`<span class="state ${health(n)}"><bdi>${n.node}</bdi></span>`, tools)}
    ${refusal(list.fault)}
    ${modules.flatMap(m => (m.why || []).map(why => html`<p class="refusal"><strong>${m.name}</strong> ${withCommand(why)}</p>`))}
    ${moves?.map(m => html`<p class=${m.error ? 'refusal' : 'notice'}><strong>${m.module}</strong> moves from <bdi>${m.from}</bdi> to <bdi>${m.to}</bdi>: ${m.error || m.step} ${m.next && withCommand(`→ ${m.next}`)}</p>`)}
    ${incidents}
    <section class="sheet stack"><h2>Change</h2><div class="buttons">
      ${draining ? act({ label: 'Undrain', title: html`Put <bdi>${n.node}</bdi> back in service?`, path: '/undrain', body: { node: n.node }, command: `holon undrain ${quoted(n.node)}`, then: list.refresh, done: r => `Node ${r.node} is back in service.` })
    : act({ label: 'Drain…', title: html`Drain <bdi>${n.node}</bdi>?`, about: 'It still serves requests, but is chosen last, fails /readyz and delivers no events.', before: { path: '/drain', body: { node: n.node, dry_run: true }, told: others },
      path: '/drain', body: { node: n.node }, command: `holon drain ${quoted(n.node)}`, then: list.refresh, done: r => `Node ${r.node} is draining.` })}
      ${['debug', 'info'].filter(level => level !== s.log.level).map(level => act({ label: `Log at ${level}`, title: `Log at ${level} for 10 minutes?`, about: `Then it logs at ${s.log.then || s.log.level} again.`,
      path: desk(n.node, '/log-level'), body: { level, seconds: 600 }, command: `holon log-level ${level} --for 10m --node ${quoted(n.node)}`, then: list.refresh, done: r => html`It logs at ${r.level} until ${at(r.until)}.` }))}</div>
      <p>Back up all its data while it runs: ${command(`holon backup --to ${quoted(`backup-${n.node}`)}-$(date +%F-%H%M%S) --node ${quoted(n.node)}`)}</p>${only()}</section>
    ${gateway ? html`<p><a href=${address('requests', { node: n.node })}>Its requests</a> · <a href=${address('routes', { node: n.node })}>Its routes</a></p>` : nothing}
    <section class="sheet stack" tabindex="0"><h2>Modules</h2><table class="list">${columns('Module | State | Data> | Journal> | Writes waiting>')}
      <tbody>${modules.map(m => html`<tr><td><span class="state ${m.well ? 'ready' : 'failing'}">${m.name}</span></td><td>${m.state} since ${at(m.since)}</td>
        ${m.store ? html`<td class="n">${m.store.server ? m.store.server.at : size(m.store.file_bytes)}</td><td class="n">${size(m.store.journal_bytes)}</td><td class="n">${m.store.queued_writes}</td>` : html`<td class="n" colspan="3">none</td>`}</tr>`)}</tbody></table></section>
    <div class="beside"><section class="sheet stack" tabindex="0"><h2>Node</h2>${facts({ ...rest, data_dir: absolute_data_dir || s.data_dir })}</section>
      ${limits ? html`<section class="sheet stack" tabindex="0"><h2>Limits</h2><table class="list">${columns('Limit | Now | Above it')}
        <tbody>${limits.map(l => html`<tr><td>${l.setting || l.name}</td><td>${l.now || '–'}</td><td>${l.refusal}</td></tr>`)}</tbody></table></section>` : nothing}</div>`
}

/** others says who goes on with the work of a node that drains. */
const others = r => html`<ul>${r.modules.map(m => html`<li><strong>${m.module}</strong> ${m.others.length ? `goes on with ${m.others.join(', ')}`
  : html`<span class="waiting">is ready on no other node${m.needed_by?.length ? `, and ${m.needed_by.join(', ')} call it` : ''}</span>`}</li>`)}</ul>`

/** facts shows whatever an object says, readable. @returns {unknown} */
function facts(o) {
  return html`<dl class="all">${Object.entries(o).filter(([, v]) => v !== '' && !(Array.isArray(v) && !v.length)).map(([name, v]) => html`<div><dt>${name.replace(/_bytes$/, '').replaceAll('_', ' ')}</dt><dd>${
    name.endsWith('_bytes') ? size(v) : typeof v === 'boolean' ? v ? 'yes' : 'no' : Array.isArray(v) ? v.map(x => typeof x === 'object' ? facts(x) : `${x} `)
      : v && typeof v === 'object' ? facts(v) : typeof v === 'string' && /^\d{4}-\d\d-\d\dT/.test(v) ? at(v) : html`<bdi>${v}</bdi>`}</dd></div>`)}</dl>`
}
