// Shows and filters by tenant, in a program with tenants.
import { filterField, html, nothing, quoted } from './parts.js'

/** @typedef {{tenant?: string}} Owned */

const hasTenants = Boolean(document.querySelector('meta[name="tenants"]'))

/** @param {Owned} row */
export const tenantLabel = ({ tenant }) => tenant ? html` <small class="soft">tenant <bdi>${tenant}</bdi></small>` : nothing

/** Names the tenant of one timer or run in a request. @param {Owned} row */
export const owner = ({ tenant }) => hasTenants && !tenant ? { no_tenant: true } : { tenant }

/** @param {Owned} row */
export const ownerFlag = ({ tenant }) => tenant ? ` --tenant ${quoted(tenant)}` : hasTenants ? ' --no-tenant' : ''

/** @param {string} page @param {Owned} filter */
export const tenantFilter = (page, filter) => hasTenants ? filterField('Tenant', page, filter, 'tenant') : nothing

/** Explains an empty list. holon has no list of tenants, so it cannot tell a wrong ID from a tenant without work. @param {Owned} filter */
export const tenantHint = ({ tenant }) => tenant
  ? html`Check the tenant <bdi><code>${tenant}</code></bdi>: it must be the whole ID, exactly as the list shows it without this filter.` : undefined

/** Returns the header line with which a request fails unless it is for this tenant. @param {string} tenant */
export const expectTenantHeader = tenant => `Holon-Expect-Tenant: ${encodeURIComponent(tenant)}`
