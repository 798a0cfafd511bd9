// @ts-check
// Recent incidents: what has happened in the cluster, even if it is over now.
import { age, at, html, nothing } from './parts.js'

/** For this long after a failure, the map does not say that all is well. */
const recentFailureMs = 15 * 60 * 1000

/** recentFailure returns the latest failure, if that was a short while ago. @param {Incident[]} [incidents] newest first */
export const recentFailure = (incidents = []) => incidents.find(i => i.failure && Date.now() - Date.parse(i.at) < recentFailureMs)

/** afterFailure is the verdict when a failure is over. @param {Incident} failure */
export const afterFailure = failure => html`<p><strong>Working now, after a failure.</strong>
  <span class="waiting"><bdi>${failure.text}</bdi> <span class="soft" aria-live="off">(${age(failure.at)} ago)</span></span></p>`

/** incidentList shows the incidents, or nothing if there are none. @param {Incident[]} [incidents] newest first */
export const incidentList = (incidents = []) => incidents.length ? html`<section class="sheet stack"><h2>Recent incidents</h2>
  <table class="list flow"><tbody>${incidents.map(i => html`<tr>
    <td><bdi class=${i.failure ? 'failing' : ''}>${i.text}</bdi></td><td class="n soft">${at(i.at)}</td>
  </tr>`)}</tbody></table></section>` : nothing
