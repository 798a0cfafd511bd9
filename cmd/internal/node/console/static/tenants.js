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
