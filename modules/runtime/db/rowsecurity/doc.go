// Package rowsecurity enforces the policies of a module with tenants on SQLite, which has no row-level security of its own.
// docs/reference/tenants.md has the rules.
//
//   - SQLite cannot store a policy. So [ForSQLite] removes the policies from the migrations (migrations.go), and [Declarations] learn from
//     the same files which policy each table has at their end (policy.go).
//   - [ReadSchema] compares those declarations with the file, and finds what the start must refuse (schema.go, keys.go). The file keeps a
//     copy for the release before (saved.go).
//   - An [Enforcer] wraps SQLite's driver (driver.go). In a tenant's statement, it replaces each table that is read with a subquery of the
//     tenant's rows, and adds the filter to the table that is changed (rewrite.go and target.go, with reference.go and rowid.go). It
//     refuses changes of the schema, which it reads only once (statement.go).
//   - The write connection has temporary triggers, which refuse another tenant's row. It also runs filtered copies of the file's triggers in
//     place of the originals (triggers.go).
//   - The new SQL calls functions that know the tenant of the running statement (functions.go, handle.go).
//
// No filter is stored in the file, so migrations, copies and other programs see all rows.
// SQLite merges each subquery into its statement, so the plan is that of a hand-written filter.
package rowsecurity
