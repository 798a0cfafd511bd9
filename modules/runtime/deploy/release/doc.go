// Package release compares the release of a program that starts with the one that ran before, and carries waiting work over. docs/change.md
// describes that for authors.
//
//   - [Declarations] (declarations.go) are what a binary declares: methods, topics, handlers and predecessors.
//   - [Compare] (compare.go) turns two of them into [Finding] values (finding.go). It needs no data.
//   - Each module's database holds a record (record.go) of the last release's declarations, and of what earlier releases have left.
//   - A storePlan (plan.go) is what a start would do to one database. A workCounter (work.go) counts the work there that the findings
//     concern, through package storedwork. boundaries (boundaries.go) adds the data that the database inherits from other modules,
//     and handover.go the tables that it takes.
//   - A keyJudge (keys.go) computes the keys of timers and runs anew, each with a keyFunction (key_function.go). values.go compares
//     context values, brokers.go the names of inlets and outlets, and applied.go the migrations that have run. replies.go finds a
//     method's stored replies.
//   - tenants.go judges a release that changes the declaration of tenants, and a tenantChange (tenant_change.go) gives the work its keys.
//   - A [Deploy] (deploy.go) plans all databases of a node, tries their migrations (trial.go), and only then opens them. The command check
//     makes the same plan, and stops there with a [Report] (report.go).
//   - While the module runs, its [Store] (store.go) answers the questions of the outbox and the consumer. Its takeover (takeover.go)
//     changes the waiting deliveries and timers.
//
// # A handler that moves
//
// Deliveries are stored under the name of their subscriber, so a handler that moves has one name in each release. The publisher's record
// lists these names, and says which of them is current. All replicas store deliveries under the current name, which changes only when no
// replica of another release is left. So the two handlers never run side by side, and each key keeps its order. The cost is that some of
// the handler's events wait until a rolling deploy has ended.
//
// A delivery may be handled and not yet settled when its name changes. So the relay adds the other names to each event from before the
// change, and the consumer looks for a receipt under those names first.
//
// # Going back
//
// A release that the record lists before the last one is going back. It is refused only if work would be lost or doubled, because an
// operator who goes back is in a hurry. Work that it cannot do waits for the next deploy.
package release
