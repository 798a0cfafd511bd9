// Package migrate holds a module's migrations, and the rules that judge them. The rules are the same on both engines, which run the SQL.
// Begin at [Set] for how migrations run, and at [Try] for whether a release may run them.
//
//   - An [Upgrade] (upgrade.go) is tried on a copy. An [Observer] reads the copy's schema after each migration, and judge.go compares
//     two schemas. Package release decides from the outcome whether a deploy may go on.
//   - migration.go reads the author's marks, script.go splits a file as goose does, and applied.go finds files that will be skipped.
//   - requirements.go keeps a release from writing to a database that a later release has changed incompatibly.
//   - warnings.go finds what is legal but probably a mistake, such as a file that never runs or an edited migration. names.go
//     does so for tables with reserved names.
//   - handover.go moves tables from one module to another, and unopened.go reads and changes data before a node opens it.
//   - history.go finds the pending migrations, and apply.go runs one and explains its error.
package migrate
