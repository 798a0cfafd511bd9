// Package flow runs the durable steps that authors declare with package holon/modules/storage/steps. docs/reference/flows.md has the rules.
//
// A run is a row in its module's database. Each flow has a topic and a job of its own name. An event of that topic only says "look at this
// run", so a repeated or outdated one does no harm. The relay, the claims of jobs and the timers do all queueing, leasing and waiting.
//
//   - A [Store] (store.go) starts and signals runs, and applies commands (command.go). Each change publishes such an event in its transaction.
//     input.go refuses a start with a used key and another input.
//   - A job (job.go) reads a run, executes it and saves it. An attempt (attempt.go) calls one step, and judges its error.
//   - An [Execution] (execution.go, await.go) calls the flow's function from the top, and answers finished steps from the record. Its cursor
//     (cursor.go) compares the two, and its supervisor (supervisor.go) notices a function that hangs or uses goroutines.
//   - A record (record.go) is a run in memory, with its waiting events (mailbox.go), its values (values.go) and its errors (failure.go).
//     spare.go lets code take over a run that it does not fit.
//   - trace.go adds the steps, undos and waits to the time line of a request.
//   - row.go and pages.go have the stored forms, and table.go the SQL. placeholder.go reads an older form.
//   - origin.go notices a restore, and recovery.go a server that has lost commits.
//   - [Upkeep] (upkeep.go) counts parked runs and deletes expired ones. [Admin] (admin.go) serves operators, and [Check] (check.go) tries
//     a release against the stored runs. A [Reader] (reader.go) shows them to a deploy. failing.go finds the runs that retry a step.
//
// # Writes
//
// A job saves the row before each attempt of a step, together with the result of the step before. So the row names every step that may have
// had an effect, and n steps cost n+1 writes. These writes compare the row's version and read nothing, so on PostgreSQL those of many runs
// share a commit. If a signal or a cancellation has changed the version, the job goes on without a replay (conflict.go). After any other
// change, it starts over with the new row, and keeps its last attempt's result.
//
// A short run is one row. A long run moves all that no longer changes to pages, so that each write has the same size.
//
// # Replays
//
// A function runs straight through until its run waits, its module stops or its process dies. The next job calls it from the top, and it
// must arrive at the recorded steps with the recorded arguments. Otherwise the run is parked before any further attempt.
//
// In a test, the function is also called again before each new step, which is tentative until then (strict.go).
//
// # Waits
//
// A run waits by timer for a sleep, a timeout or a retry, and its job succeeds. In an outage, or for another release, the job itself waits,
// by the relay's rules.
package flow
