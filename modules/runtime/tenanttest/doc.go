// Package tenanttest has only tests. They run a billing program with two tenants and every kind of work, in each way that it can be deployed.
package tenanttest
