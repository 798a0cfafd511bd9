// Package tenantrows exports and deletes one tenant's rows in the author's tables of one module, on both engines.
// docs/reference/erasure.md has the rules.
//
// A row is the tenant's if its table's tenant column names that tenant. The policies only declare that column: what else they show or hide
// does not count.
//
//   - schema.go has the tables and their keys, and selection.go finds the tenant's rows in a table.
//   - [Check] refuses a schema in which that is unclear, or in which deleting would reach other rows (check.go, triggers.go).
//   - [Delete] removes children before their parents (delete.go). order.go sorts tables, and the rows of tables that refer to themselves.
//   - [Export] reads the same rows in pages (export.go), and values.go gives their values one form for both engines.
//
// All that differs between the engines is behind the interface engine, in the files postgres*.go and sqlite*.go.
package tenantrows
