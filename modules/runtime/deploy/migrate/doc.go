// Package migrate holds a module's migrations, and the rules that judge them. The rules are the same on both engines, which run the SQL.
// Begin at [Set] for how migrations run, and at [Try] for whether a release may run them.
//
//   - An [Upgrade] (upgrade.go) is tried on a copy. An [Observer] reads the copy's schema after each migration, and judge.go compares
//     two schemas. Package release decides from the outcome whether a deploy may go on.
//   - [CheckFiles] (check_files.go) refuses files that would be skipped or misread. applied.go finds those that differ from what has run.
//   - migration.go reads the author's marks, and script.go splits a file as goose does.
//   - requirements.go keeps a release from writing to a database that a later release has changed incompatibly.
//   - warnings.go finds columns that differ between the engines, and names.go tables with reserved names.
//   - handover.go moves tables from one module to another, and unopened.go reads and changes data before a node opens it.
//   - history.go finds the pending migrations, and apply.go runs one and explains its error.
package migrate
